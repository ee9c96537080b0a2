// Obeys the orders of the standard input side by side, with the function of each order's name.
const readline = require('node:readline')

module.exports = orders => {
  async function answer(line) {
    const [name, order, ...words] = line.split(' ')
    try {
      await orders[order](name, ...words)
      process.stdout.write(`${name} ok\n`)
    } catch (error) {
      const causes = [error, ...(error.errors ?? []).slice(-1)]
      process.stdout.write(`${name} error ${causes.join(': ').replaceAll('\n', ' ')}\n`)
    }
  }
  readline.createInterface({ input: process.stdin }).on('line', answer).on('close', () => process.exit())
}
