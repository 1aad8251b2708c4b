// An operator forgets customers. Once `forget` has reported that it is complete, the key copy must not hold a key of that subject.

import type { SubjectReport } from '../../../api/history/erasure-reports.ts'
import type { Clock } from '../../../core/clock.ts'
import { isGlynError } from '../../../core/errors.ts'
import { decodeKeyObject } from '../../../features/archive/index.ts'
import { referenceOf } from '../../../store/event-cipher.ts'
import { pause } from '../../../time/waiting.ts'
import type { CommitOracle } from '../checks/commit-oracle.ts'
import type { Ledger } from '../checks/ledger.ts'
import type { Trace } from '../trace.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import { customer } from './customers.ts'
import type { FaultyBucket } from './faulty-bucket.ts'

const pauseMsMax = 2000

export interface ForgetWatch {
  start(): void
  stop(): void
  /** Forgets one subject, and checks the key copy if the report is complete. */
  forget(node: SimulatedNode, subject: string, timeoutMs: number): Promise<SubjectReport>
  wasAsked(subject: string): boolean
  /** Reports a violation if the key copy holds a key of a subject whose `forget` was complete. */
  check(): void
  confirmedCount(): number
}

export function createForgetWatch(init: {
  readonly clock: Clock
  readonly dice: Dice
  readonly trace: Trace
  readonly oracle: CommitOracle
  readonly ledger: Ledger
  readonly scope: string
  readonly keys: FaultyBucket
  readonly nodes: () => readonly SimulatedNode[]
  readonly violated: (text: string) => void
}): ForgetWatch {
  const { dice, trace, keys, violated } = init
  const asked = new Set<string>()
  /** The subjects whose `forget` is complete, by reference. */
  const confirmed = new Map<string, string>()
  let isOver = false

  function check(): void {
    for (const [name, bytes] of keys.objects) {
      // Most of a damaged object can still be read by hand.
      const { pages } = decodeKeyObject(keys.originals.get(name) ?? bytes)
      const left = pages
        .flatMap(page => page.keys)
        .find(({ key, subject }) => key !== null && confirmed.has(subject))
      if (left !== undefined)
        violated(
          `forget of ${confirmed.get(left.subject)} was reported as complete, but the key copy has its key in ${name}`,
        )
    }
  }

  /** The customers that are registered, and not yet forgotten for certain. */
  function candidates(): readonly string[] {
    const ids = [...init.ledger.accepted()].flatMap(({ position }) => {
      const aggregate = init.oracle.log(position.partition)[position.index - 1]?.record?.aggregate
      return aggregate?.type === customer.type ? aggregate.id : []
    })
    return ids.filter(id => !confirmed.has(referenceOf(init.scope, id)))
  }

  async function forgetOne(): Promise<void> {
    const [nodes, subjects] = [init.nodes(), candidates()]
    if (nodes.length === 0 || subjects.length === 0) return
    await forget(dice.pick(nodes), dice.pick(subjects), dice.pick([500, 3000]))
  }

  async function forget(node: SimulatedNode, subject: string, timeoutMs: number): Promise<SubjectReport> {
    const reference = referenceOf(init.scope, subject)
    asked.add(subject)
    const report = await node.call(({ api }) => api.forget(subject, { timeoutMs }))
    const { complete } = report
    trace.record(`forget of ${subject} through ${node.peerId} is ${complete ? 'complete' : 'pending'}`)
    if (!complete) return report
    confirmed.set(reference, subject)
    check()
    return report
  }

  async function keepForgetting(): Promise<void> {
    while (!isOver) {
      await forgetOne().catch((error: unknown) => {
        if (!isGlynError(error)) violated(`forget throws: ${String(error)}`)
      })
      await pause(init.clock, dice.between(1, pauseMsMax))
    }
  }

  return {
    start: () => void keepForgetting(),
    stop() {
      isOver = true
    },
    forget,
    wasAsked: subject => asked.has(subject),
    check,
    confirmedCount: () => confirmed.size,
  }
}
