// The protocol by which empty nodes that know their expected number form exactly one cluster. The node with the
// smallest peer id becomes the candidate, and needs a promise from all the others.
//
// A promise is durable before it is sent, and is binding until the candidate withdraws. A withdrawal is also durable
// before it is sent. A second cluster would therefore need as many new disks as the first one.

/** The durable record of a node's promise. */
export interface PromiseRecord {
  /** Increases with every change, which orders the reports of one node. */
  readonly version: number
  /** The node that this node allows to form the cluster. A candidate names itself. */
  readonly promise: {
    readonly to: string
    /** The record version at which that node became a candidate. Promises to an earlier candidacy are void. */
    readonly candidacy: number
  } | null
}

export const noPromise: PromiseRecord = { version: 0, promise: null }

/** The report that a waiting node sends about itself. Late and lost reports are harmless. */
export interface WaitingNode {
  readonly peerId: string
  /** The number of nodes that are expected to form the cluster. */
  readonly expect: number
  /** The number of connected nodes with the same `expect`, including this one. */
  readonly present: number
  readonly record: PromiseRecord
}

export interface FormingView {
  readonly self: Omit<WaitingNode, 'present'>
  /** The latest report received from each other node. */
  readonly others: readonly (WaitingNode & { readonly isConnected: boolean })[]
  /** Whether a connected node already belongs to a cluster. This node must then join that cluster. */
  readonly hasMetCluster: boolean
}

export type FormingStep =
  /** The record must be durable before it is reported, and before the next step. */
  | { readonly type: 'write'; readonly record: PromiseRecord }
  | { readonly type: 'form' }
  | { readonly type: 'wait' }

/** Returns the node's next step. Call it again after every step, and whenever a report arrives. */
export function nextFormingStep({ self, others, hasMetCluster }: FormingView): FormingStep {
  const { promise, version } = self.record
  const write = (next: PromiseRecord['promise']): FormingStep => ({
    type: 'write',
    record: { version: version + 1, promise: next },
  })
  if (promise !== null && promise.to !== self.peerId) {
    const candidate = others.find(({ peerId }) => peerId === promise.to)
    return candidate !== undefined && hasWithdrawn(candidate, promise.candidacy) ? write(null) : wait
  }
  if (hasMetCluster) return promise === null ? wait : write(null)
  const alike = others.filter(({ expect }) => expect === self.expect)
  const present = alike.filter(({ isConnected }) => isConnected)
  const best = present
    .filter(node => node.present >= node.expect)
    .reduce<WaitingNode | undefined>((a, b) => (a === undefined || b.peerId < a.peerId ? b : a), undefined)
  const isBest = best === undefined || self.peerId < best.peerId
  if (promise !== null) {
    if (!isBest) return write(null)
    const promised = alike.filter(({ record }) => isFor(record, self.peerId, promise.candidacy))
    return promised.length + 1 >= self.expect ? { type: 'form' } : wait
  }
  if (present.length + 1 < self.expect) return wait
  if (isBest) return write({ to: self.peerId, candidacy: version + 1 })
  const bestPromise = best.record.promise
  return bestPromise?.to === best.peerId ? write(bestPromise) : wait
}

const wait: FormingStep = { type: 'wait' }

const isFor = ({ promise }: PromiseRecord, to: string, candidacy: number): boolean =>
  promise?.to === to && promise.candidacy === candidacy

/** Whether the report shows that the node has withdrawn that candidacy. An older report proves nothing. */
const hasWithdrawn = ({ peerId, record }: WaitingNode, candidacy: number): boolean =>
  record.version >= candidacy && !isFor(record, peerId, candidacy)
