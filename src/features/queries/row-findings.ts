// Finds the read models whose rows are stale or in doubt. Each finding advises only commands that can end it.
import { describeVerification } from '../../api/readers/describe-verification.ts'
import { about } from '../../api/readers/reader-health.ts'
import type { Finding } from '../../api/status/health-check.ts'
import { counted } from '../../core/text/counted.ts'
import { describeErasure } from '../../readers/query/host/describe-erasure.ts'
import type { QueryStatus } from '../../readers/query/query.ts'

export const acceptAdvice = (name: string): string =>
  `\`glyn-node queries verify ${name} --accept\` keeps the read model as it is, and ends this report`

/** A later verification may have met an obstacle, and a rebuild would then lose rows. */
export function findStaleRows({ name, verification, building, lateEntriesCheck }: QueryStatus): Finding[] {
  if (verification?.isStale !== true) return []
  const id = `${name} stale`
  const what = `query ${name} has stale rows on this node: its read model has differed from a replay of its history`
  if (lateEntriesCheck === 'pending' && building !== null)
    return [{ id, what, todo: 'it is being rebuilt', tone: 'passing' }]
  const todo = verification.tables.some(({ isStale }) => isStale)
    ? `run \`glyn-node queries rebuild ${name}\` on this node`
    : `run \`glyn-node queries verify ${name}\` on this node, which shows whether a rebuild is safe. If it is not, ${acceptAdvice(name)}`
  return [about('query', name, false)({ id, what, todo })]
}

/** The caller of `forget` may be an activity, so this is the only report of an erasure that needs an operator. */
export function findDueErasure(query: QueryStatus): Finding[] {
  const { name, dueRebuild } = query
  if (dueRebuild?.reasons.includes('erasure') !== true) return []
  const { state, text } = describeErasure(query)
  const finding = {
    id: `${name} erasure`,
    what: `query ${name} still holds erased personal data`,
    todo: text,
  }
  return [state === 'blocked' ? about('query', name, false)(finding) : { ...finding, tone: 'harmless-note' }]
}

/** The node reports nothing while it can rebuild the query itself. */
export function findOldTables({ name, dueRebuild }: QueryStatus): Finding[] {
  if (dueRebuild?.obstacle === undefined || !dueRebuild.reasons.includes('schema')) return []
  const finding = {
    id: `${name} schema`,
    what: `query ${name} has other tables than its init creates now`,
    because: `the node does not rebuild it, because ${dueRebuild.obstacle}`,
    todo: `run \`glyn-node queries rebuild ${name}\` on this node, or keep the tables with rebuildOn: 'version'`,
  }
  return [about('query', name, false)(finding)]
}

/** This is a note, because the rows of most queries do not depend on the order. */
export function findLateEntries(query: QueryStatus): Finding[] {
  const { name, building, lateEntries, lateEntriesCheck, verification, dueRebuild } = query
  if (lateEntries === undefined || building !== null || verification?.isStale === true) return []
  const hasResult = lateEntriesCheck === 'done' || verification?.result === 'failed'
  const obstacle = dueRebuild?.obstacle && `the node does not rebuild it, because ${dueRebuild.obstacle}`
  const because = hasResult && verification !== undefined ? describeVerification(verification) : obstacle
  return [
    {
      id: `${name} late entries`,
      what: `query ${name} has handled ${counted(lateEntries, 'entry', 'entries')} out of order, after a partition was unavailable or an event had failed`,
      ...(because !== undefined && { because }),
      todo: adviseOnLateEntries(query),
      tone: lateEntriesCheck === 'pending' ? 'harmless-note' : 'action-note',
    },
  ]
}

function adviseOnLateEntries({ name, lateEntriesCheck, verification, dueRebuild }: QueryStatus): string {
  const when = dueRebuild?.notBefore === undefined ? '' : `, after ${dueRebuild.notBefore}`
  if (lateEntriesCheck === 'pending') return `this node will rebuild it automatically${when}`
  const accept = `the order does no harm, ${acceptAdvice(name)}`
  if (lateEntriesCheck === 'impossible') return `no replay can check it. If ${accept}`
  if (lateEntriesCheck === 'done')
    return `${verification?.repair ?? 'no replay can confirm its rows.'} If ${accept}`
  return `run \`glyn-node queries verify ${name}\` on this node, which shows whether its rows depend on that order. If you know that ${accept}`
}
