// The supervisor of one query version on a manual clock. The test plays the runner: it reads its messages and sends its reports.
import { QuerySupervisor } from '../../../src/readers/query/host/query-supervisor.ts'
import { declarationOf, normalizeQuery } from '../../../src/readers/query/query-declaration.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { createHeadHistory } from '../../../src/time/head-history.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createMemorySource } from './memory-source.ts'

export const error = { message: 'broken', stack: null }

/** Returns a runner that has opened its read model and is idle. `loaded` overrides what its query declares. */
export function idleRunner(loaded = {}, init = {}): ScriptedRunner {
  const runner = new ScriptedRunner(init)
  runner.load(loaded)
  runner.open()
  runner.report('idle')
  runner.take()
  return runner
}

/** The query wants `Paid` events. Partitions 1 and 2 begin with one entry each, which the read model has processed. */
export class ScriptedRunner {
  readonly clock = createManualClock()
  readonly source = createMemorySource(null, this.clock)
  /** The pending timers of the supervisor. */
  readonly timers = new Set()
  readonly lines = []
  readonly supervisor
  /** The current thread, and the callbacks that the supervisor has passed to it. */
  thread
  starts = 0
  #inbox = []

  constructor(init = {}) {
    const { clock, source, timers } = this
    for (const partition of [1, 2]) source.appendNoop(partition)
    const write = (_fields, line) => this.lines.push(line)
    const after = (delayMs, action) => {
      const cancel = clock.after(delayMs, () => timers.delete(cancel) && action())
      timers.add(cancel)
      return () => timers.delete(cancel) && cancel()
    }
    this.supervisor = new QuerySupervisor({
      name: 'paid',
      file: '/paid.ts',
      contentHash: '',
      history: '',
      turns: null,
      mayReadLog: true,
      isServing: true,
      count: () => 1,
      claim: () => ({ path: '/paid.db', nextPath: null }),
      oldClosed: () => undefined,
      parkedAlongside: () => null,
      whyWithheld: () => null,
      isBeingRepaired: () => false,
      onChange() {},
      onAnswer() {},
      meter: { add() {} },
      source,
      headHistory: createHeadHistory({ clock, heads: source.heads }),
      clock: { ...clock, after },
      log: { debug() {}, info: write, warn: write, error: write },
      limits: queryLimits,
      spawn: (events, kept) => {
        const terminate = () => events.onExit(null)
        const post = message => (message.type === 'close' ? terminate() : this.#inbox.push(message))
        this.starts += 1
        this.thread = { ...events, kept, post, terminate }
        return this.thread
      },
      ...init,
    })
    void this.supervisor.start()
  }

  report = (type, fields = {}) => this.thread.onMessage({ type, ...fields })
  status = () => this.supervisor.status()
  begin = (fields = {}) => this.report('begin', { work: 1, ask: null, batch: null, ...fields })
  fail = (by = 'handler') => this.report('failed', { partition: 1, by, error })
  progress = (index, fields = {}) =>
    this.report('progress', { partition: 1, index, events: 1, timeMs: null, ...fields })
  /** Empties the inbox, and returns its messages of these types. */
  take = (...types) => this.#inbox.splice(0).filter(({ type }) => types.includes(type))
  /** Resolves with the answer or the error. */
  ask = (options = {}, question = 'count') =>
    this.supervisor.ask(question, {}, { timeoutMs: 60_000, ...options }).catch(thrown => thrown)

  load({ reads, code = null, upcasters, questions = ['count'], ...fields } = {}): void {
    const answer = Object.fromEntries(questions.map(question => [question, () => 0]))
    const query = normalizeQuery({ name: 'paid', filter: { eventTypes: ['Paid'] }, handle() {}, answer })
    this.report('loaded', { declaration: { ...declarationOf(query), ...reads, ...fields }, code, upcasters })
  }

  open({ index = 1, ...fields } = {}): void {
    const positions = [...new Map().set(1, index).set(2, 1)]
    this.report('opened', {
      positions,
      note: null,
      parked: { failed: 0, held: 0 },
      mark: null,
      changedUpcasters: [],
      ...fields,
    })
  }

  /** Commits one event, and waits until it is routed. */
  async append(type = 'Paid', { partition = 1, data = {} } = {}): Promise<void> {
    this.source.append(partition, { id: `o-${partition}`, events: [[type, data]] })
    await this.clock.advance(0)
  }
}
