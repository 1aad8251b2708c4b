// Events without `rest`, as releases up to 0.12.0 wrote them.

export const early = { writesEarlyEvents: true }

/** Runs `write` on the node `a`, whose aggregates lose their `personal`, and stops that node. */
export async function writeOlderEvents(world, options, write, ports?) {
  const aggregates = options.aggregates.map(({ personal: _, ...definition }) => definition)
  await write(await world.start('a', { ...options, aggregates }, early, ports))
  await world.stop('a')
}
