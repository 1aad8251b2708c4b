// Forgets subjects during the faults, and checks that:
// - data of a subject is never stored in plain text;
// - after a confirmed `forget`, no member has a key of the subject, and no read returns its data.

import type { GlynNode } from '../../../src/api/glyn-node.ts'
import type { SubjectReport } from '../../../src/api/history/erasure-reports.ts'
import { referenceOf } from '../../../src/store/event-cipher.ts'
import { createOperator, type OperatorInit } from '../../../src/testing/simulator/clients/operator.ts'
import type { Scenario } from '../../../src/testing/simulator/scenario.ts'
import type { Simulation } from '../../../src/testing/simulator/simulation.ts'
import { scope } from '../../../src/testing/simulator/simulation-run.ts'
import type { SimulatedNode } from '../../../src/testing/simulator/world/simulated-node.ts'
import { forgettableSubjects, idsOfSubject, person, secretPrefix, subjectOfId } from './erasure-setup.ts'

const options = { timeoutMs: 2000 }
const forgetPauseMsMax = 1500

export function forgetSubjects(
  { run, cluster: { fleet } }: Simulation,
  operatorInit: Omit<OperatorInit, 'dice'>,
): Scenario & { forgottenCount(): number } {
  const { init, trace, stage, violated } = run
  const dice = init.dice.apart('erasure')
  const operator = createOperator({ ...operatorInit, dice })
  const wasForgotten = (subject: string): boolean =>
    (init.restored?.keys ?? []).some(({ forgotten }) => forgotten.includes(referenceOf(scope, subject)))
  const requested = new Set(forgettableSubjects.filter(wasForgotten))
  const confirmed = new Set<string>()

  /**
   * A removed node is not a member, even if it does not know of its removal yet, until it joins with a new identity. A new
   * node loads a key database before it joins, and once more before it serves.
   */
  function isMember({ peerId, formerPeerIds, running }: SimulatedNode): boolean {
    if (init.plan.database !== null && running === undefined) return false
    const records = fleet.nodes.flatMap(({ parts }) => parts?.state().nodes.get(peerId) ?? [])
    return records.length === 0
      ? formerPeerIds.length === 0
      : records.every(({ state }) => state !== 'removed')
  }

  function checkReport({ subject, reference, complete, members }: SubjectReport): void {
    const hasConfirmed = (node: SimulatedNode): boolean =>
      members.some(({ peerId, state }) => peerId === node.peerId && state === 'forgotten')
    for (const node of fleet.present()) {
      const hasKey = node.disk.keys.keysOf(reference).some(({ key }) => key !== null)
      if (hasKey && (hasConfirmed(node) || (complete && isMember(node))))
        violated(`forgetting ${subject} is confirmed, but ${node.peerId} still has a key of it`)
    }
    if (!complete || confirmed.has(subject)) return
    confirmed.add(subject)
    trace.record(`${subject} is forgotten`)
  }

  async function checkIsUnreadable(api: GlynNode, subject: string): Promise<null> {
    for (const id of idsOfSubject(subject)) {
      const state = await api.loadAggregate(person.type, id, options)
      const events = await api.loadEvents(person.type, id, options)
      if (JSON.stringify([state, events]).includes(secretPrefix))
        violated(`${subject} is forgotten, but ${api.peerId} still returns the data of ${person.type}/${id}`)
    }
    return null
  }

  async function forget(api: GlynNode, subject: string, force: boolean): Promise<string | null> {
    requested.add(subject)
    const report = await api.forget(subject, { ...options, force })
    checkReport(report)
    return report.complete ? await checkIsUnreadable(api, subject) : `forgetting ${subject} is incomplete`
  }

  async function forgetRepeatedly(): Promise<void> {
    for (;;) {
      await operator.pause(dice.between(1, forgetPauseMsMax))
      if (stage.isEnding) return
      const subject = dice.pick(forgettableSubjects)
      await operator.attempt(`forgetting ${subject}`, api => forget(api, subject, dice.chance(0.3)))
    }
  }

  return {
    mayBeForgotten: ({ type, id }) => type === person.type && requested.has(subjectOfId(id)),
    stored(peerId, { partitions, snapshots, settings }) {
      const contents = [
        ...partitions.flatMap(({ entries }) => entries.map(({ payload }) => Buffer.from(payload))),
        ...snapshots.map(({ state }) => state),
        JSON.stringify(settings),
      ]
      if (contents.some(content => content.includes(secretPrefix)))
        violated(`${peerId} stores data of a subject in plain text`)
    },
    duringFaults: () => void forgetRepeatedly(),
    async completeErasures() {
      for (const subject of requested)
        await operator.until(`${subject} is forgotten`, api => forget(api, subject, true))
    },
    forgottenCount: () => confirmed.size,
  }
}
