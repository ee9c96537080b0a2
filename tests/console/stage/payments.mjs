// A short log with everything in it, at known offsets.

/**
 * Fills partition 0 of a topic, and gives the producer whose transaction stays open.
 *
 *     0 plain             1, 4, 7 billing-8, commit at 9     2, 5 settler-2, abort at 8     3, 6 refunds-1, commit at 10
 *     11, 12 billing-7, open: the last stable offset         13 billing-8, commit at 14     15 plain; the high watermark is 16
 *
 * @param {import('./clients.mjs').Clients} clients
 */
export async function payments(clients) {
  const ids = ['billing-8', 'settler-2', 'refunds-1', 'billing-7'];
  const [billing, settler, refunds, hanging] = await Promise.all(ids.map((id) => clients.producer(id)));
  let n = 0;
  const pay = async (/** @type {Pick<typeof billing, 'send'>[]} */ ...producers) => {
    for (const producer of producers) {
      n += 1;
      const account = `a-${10 + ((n * 17) % 50)}`;
      await producer.send('payments', [{ key: account, value: JSON.stringify({ payment: `p-${4800 + n}`, account, amount_cents: (n * 7919) % 50_000, currency: 'EUR' }), headers: [['source', 'web-shop']] }]);
    }
  };
  await clients.create('payments');
  await pay(clients, billing, settler, refunds, billing, settler, refunds, billing);
  await settler.abort();
  await billing.commit();
  await refunds.commit();
  await pay(hanging, hanging, billing);
  await billing.commit();
  await pay(clients);
  return hanging;
}
