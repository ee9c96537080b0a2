// Two services, through which orders reach a ledger.

const ORDERS = ['anna', 'ben', 'carla', 'dev', 'emma'].map((customer, n) => ({ order: `o-${1040 + n}`, customer, amount_cents: 1990 + n * 735 }));

/**
 * Makes these transactions, and each has the client id of its transactional id with `-app`:
 *
 *     billing-1 reads orders 0 to 1, writes invoices 0 to 1, and commits
 *     billing-1 reads orders 2 to 4, writes invoices 3 to 5, and aborts
 *     billing-1 reads orders 2 to 4, writes invoices 7 to 9, and commits
 *     booking-1 reads invoices 0 to 10, writes ledger 0 to 4, and commits
 *
 * @param {import('./clients.mjs').Clients} clients
 */
export async function pipeline(clients) {
  const records = (/** @type {typeof ORDERS} */ orders, /** @type {string} */ field = '') =>
    orders.map((each) => ({ key: each.order, value: JSON.stringify({ ...(field && { [field]: each.order.replace('o', field[0]) }), ...each }) }));
  await clients.create(['orders', 'invoices', 'ledger']);
  await clients.send('orders', records(ORDERS));
  await clients.commit('billing', 'orders', 0);
  await clients.commit('booking', 'invoices', 0);
  const billing = await clients.producer('billing-1');
  for (const [first, end, outcome] of /** @type {const} */ ([[0, 2, 'commit'], [2, 5, 'abort'], [2, 5, 'commit']])) {
    await billing.send('invoices', records(ORDERS.slice(first, end), 'invoice'));
    await billing.sendOffset('billing', 'orders', end);
    await billing[outcome]();
  }
  const booking = await clients.begin('booking-1', 'ledger', records(ORDERS, 'booking'));
  await booking.sendOffset('booking', 'invoices', 11);
  await booking.commit();
}
