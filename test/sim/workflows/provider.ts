// The service that all steps call. It keeps its own record of the calls, and checks each new call against that record.
import { PermanentError } from '../../../src/index.ts'
import { pause } from '../../../src/time/waiting.ts'
import type { Run } from '../regrouping/cluster.ts'
import { type Call, nameOf, type Provider } from './application.ts'

/** The function reaches a step only when the steps of all lower stages have results. */
const stages = { audit: 0, quote: 1, reserve: 2, label: 3, pay: 3, refund: 4 }

export interface Surroundings {
  /** The customers whose erasure has been asked for, and those for whom it is complete. */
  readonly asked: ReadonlySet<string>
  readonly forgotten: ReadonlySet<string>
  isHealed(): boolean
  isDownFor(run: string): boolean
  /** A node that is cut off may repeat a step that the next leader has finished. */
  isCutOff(node: string): boolean
  onCall(node: string): void
}

export function createProvider({ world, dice, trace, violated }: Run, around: Surroundings, counts) {
  const keys = new Map<string, string>()
  const usedKeys = new Set<string>()
  /** The steps that have had a result or a permanent failure. */
  const answered = new Set<string>()
  const receipts = new Set<string>()
  /** How far each run has come in the current history, and with which data. */
  const runs = new Map<string, Call>()
  let lastReport = ''

  function checkKey(id: string, key: string): void {
    if (keys.has(id)) counts.repeatedCalls += 1
    if (keys.has(id) ? keys.get(id) !== key : usedKeys.has(key)) violated(`2: ${id} has no key of its own`)
    keys.set(id, key)
    usedKeys.add(key)
  }

  function checkQuote(run: string, quote: string): void {
    if (!receipts.has(`${run} quote ${quote}`)) violated(`1: no call has returned the quote of ${run}`)
    if ((runs.get(run)?.quote ?? quote) !== quote) violated(`1: two quotes of ${run} have counted`)
  }

  function checkOrder(call: Call, isCutOff: boolean): void {
    const { run, step, name, quote } = call
    const last = runs.get(run) ?? call
    if (step === 'screen') violated(`11: a release that would stop running runs has got ${run}`)
    if (quote !== undefined) checkQuote(run, quote)
    if (step === 'refund' && !(answered.has(`${run} label`) && answered.has(`${run} pay`)))
      violated(`7: the refund of ${run} overtakes an unfinished step`)
    if (name !== last.name || (name !== nameOf(run) && !around.asked.has(run)))
      violated(`12: the running run ${run} has lost its data`)
    if (stages[step] >= stages[last.step]) runs.set(run, call)
    if (isCutOff) return
    if (stages[step] < stages[last.step]) violated(`1: ${run} calls ${step} again after ${last.step}`)
    if (name === nameOf(run) && around.forgotten.has(run)) violated(`12: ${run} still has a forgotten name`)
  }

  function checkReport(run: string, isCutOff: boolean): void {
    if (run < lastReport && !isCutOff) violated(`14: occurrence ${run} runs after ${lastReport} has begun`)
    if (run <= lastReport) return
    if (lastReport !== '' && !answered.has(`${lastReport} report`))
      violated(`14: occurrence ${run} begins before ${lastReport} has ended`)
    lastReport = run
  }

  const calledFrom =
    (node: string): Provider =>
    async (call, { idempotencyUuid, signal }) => {
      const { run, step } = call
      const id = `${run} ${step}`
      counts.calls += 1
      const receipt = `receipt-${counts.calls}`
      trace.record(`${node} calls ${id} for ${receipt}`)
      checkKey(id, idempotencyUuid)
      if (step === 'report') checkReport(run, around.isCutOff(node))
      else checkOrder(call, around.isCutOff(node))
      if (step === 'refund') counts.refunds += 1
      around.onCall(node)

      // The clock of a killed node stops, so its call never ends.
      const { clock } = world.machines.get(node).process
      const isSlow = !around.isHealed() && dice.chance(step === 'report' ? 0.25 : 0.03)
      await pause(clock, isSlow ? dice.between(3000, 7000) : dice.pick([0, 20, 200, 600]))
      signal.throwIfAborted()
      if (!around.isHealed() && (around.isDownFor(run) || dice.chance(0.15)))
        throw new Error(`the service is down for ${call.name}`)
      answered.add(id)
      if (step === 'pay' && dice.chance(0.3)) throw new PermanentError(`${call.name} cannot pay`)
      receipts.add(`${id} ${receipt}`)
      return receipt
    }

  return {
    calledFrom,
    checkQuote,
    hasAnswered: (run: string, step: Call['step']): boolean => answered.has(`${run} ${step}`),
    /** A restore has lost the newest history, so its steps are called again. */
    rewind(): void {
      runs.clear()
      lastReport = ''
    },
  }
}
