// Words the state of a query that still holds erased data, for `forget` and `status`.
import type { ErasureInReadModel, QueryStatus } from '../query.ts'

/** Says what a query that holds erased data is waiting for. */
export function describeErasure({
  name,
  state,
  building,
  incomplete,
  dueRebuild,
}: QueryStatus): ErasureInReadModel {
  const rebuild = `\`glyn-node queries rebuild ${name}\` on that node`
  const found = (state: ErasureInReadModel['state'], text: string) => ({ query: name, state, text })
  if (state === 'paused') return found('blocked', `it is paused. Run \`glyn-node queries resume ${name}\``)
  if (building !== null) {
    const { progress, reason, lastError } = building
    if (['retrying', 'failed', 'stopped'].includes(building.state) || building.hasTooManyParked === true)
      return found('blocked', `its rebuild is stalled: ${reason ?? lastError?.message ?? building.state}`)
    return found('rebuilding', `it is being rebuilt (${progress.done} of ${progress.total} entries)`)
  }
  const { obstacle, notBefore } = dueRebuild ?? {}
  if (obstacle !== undefined)
    return found(
      'blocked',
      `it is not rebuilt automatically, because ${obstacle}. To accept that, run ${rebuild}`,
    )
  if (incomplete !== undefined && state !== 'running')
    return found('due', `its rebuild starts when its first build has ended: ${incomplete.reason}`)
  if (notBefore === undefined) return found('due', 'its rebuild is about to start')
  return { ...found('due', `its rebuild starts at ${notBefore}, or now with ${rebuild}`), notBefore }
}
