// Planted bugs in encryption, named consumers, dead letters, read models and `status`.
import type { PlantedBug } from './planted-bugs.ts'
import { claimBugs } from './planted-claim-bugs.ts'
import { commandBugs } from './planted-command-bugs.ts'
import { copyBugs } from './planted-copy-bugs.ts'
import { loadBugs } from './planted-load-bugs.ts'
import { placingBugs } from './planted-placing-bugs.ts'
import { routingBugs } from './planted-routing-bugs.ts'
import { sessionBugs } from './planted-session-bugs.ts'

const smallWorld: PlantedBug['world'] = {
  nodes: 3,
  expect: null,
  partitions: 2,
  clients: 3,
  seconds: 5,
  reacts: false,
  claims: false,
  ordered: false,
  restores: false,
  faults: ['crash'],
}
const erasureWorld: PlantedBug['world'] = { ...smallWorld, forgets: true, faults: ['slow-disk', 'slow-link'] }
const consumerWorld: PlantedBug['world'] = { ...smallWorld, consumers: true }
/** Handlers and processes throw, and park events. */
const failingWorld: PlantedBug['world'] = { ...smallWorld, reacts: true, faults: ['plugin'] }

export const featureBugs: readonly PlantedBug[] = [
  ...routingBugs,
  ...commandBugs,
  ...sessionBugs,
  ...placingBugs,
  ...copyBugs,
  ...loadBugs,
  ...claimBugs,
  {
    name: 'projection-ignores-conflict',
    what: 'a projection handles events although another instance has moved the checkpoint',
    seedsMax: 3,
    world: { ...smallWorld, projections: true },
    changes: [
      {
        file: 'src/client/projection/run-projection.ts',
        find: 'isRefused = !isSaved',
        replace: 'isRefused = false',
      },
    ],
  },
  {
    name: 'event-in-plain-text',
    what: 'an event of a subject is stored without encryption',
    seedsMax: 3,
    world: erasureWorld,
    changes: [
      {
        file: 'src/features/erasure/subject-keys.ts',
        find: 'record: sealRecord(record, keys, restAt),',
        replace: 'record,',
      },
    ],
  },
  {
    name: 'snapshot-in-plain-text',
    what: 'a snapshot with data of a subject is stored without encryption',
    seedsMax: 3,
    world: erasureWorld,
    changes: [
      {
        file: 'src/features/erasure/subject-keys.ts',
        find: '(state, place) => sealState(store, state, place)',
        replace: 'state => state',
      },
    ],
  },
  {
    name: 'key-on-the-leader-only',
    what: 'an event is committed before its key is on a majority',
    seedsMax: 5,
    world: erasureWorld,
    changes: [
      {
        file: 'src/features/erasure/key-pusher.ts',
        find: 'return 2 * have.length > voters.length',
        replace: 'return have.length > 0',
      },
    ],
  },
  {
    name: 'forget-confirmed-early',
    what: 'a member confirms `forget` before its keys are destroyed',
    seedsMax: 5,
    world: erasureWorld,
    changes: [
      {
        file: 'src/features/erasure/forgetting.ts',
        find: 'await exchange.join({ keys: [], forgotten: [reference] })\n    return here(reference)',
        replace:
          "exchange.join({ keys: [], forgotten: [reference] }).catch(() => {})\n    return { ...here(reference), state: 'forgotten' }",
      },
    ],
  },
  {
    name: 'forgotten-state-in-memory',
    what: 'a leader keeps the state of a forgotten subject in memory',
    seedsMax: 10,
    world: erasureWorld,
    changes: [
      {
        file: 'src/features/erasure/assemble-erasure.ts',
        find: 'aggregates => init.host().forgetKeysOf(aggregates)',
        replace: '() => {}',
      },
    ],
  },
  {
    name: 'forget-destroys-other-keys',
    what: 'forgetting one subject destroys the keys of all subjects',
    seedsMax: 3,
    world: erasureWorld,
    changes: [
      {
        file: 'src/store/memory/memory-key-store.ts',
        find: 'keysOf(subject).filter(({ key }) => key !== null)\n    for',
        replace: '[...keys.values()].filter(({ key }) => key !== null)\n    for',
      },
    ],
  },
  {
    name: 'ack-not-durable',
    what: 'the acknowledgement of a consumer is confirmed before its checkpoint is stored',
    seedsMax: 20,
    world: consumerWorld,
    changes: [
      {
        file: 'src/readers/consumer/consumer-partition.ts',
        find: 'if (!(await reader.keep(performed))) throw leadershipLost(partition)',
        replace: 'void performed',
      },
    ],
  },
  {
    name: 'expired-lease-skips',
    what: 'the events of an expired lease count as handled',
    seedsMax: 5,
    world: consumerWorld,
    changes: [
      {
        file: 'src/readers/consumer/consumer-partition.ts',
        find: "if (blame(ended.rows.length).next === 'singly') reader.suspect(ended)",
        replace: 'if (ended.released === undefined) await finish(ended.rows, ended.next)',
      },
    ],
  },
  {
    name: 'parked-event-overtaken',
    what: 'a consumer gets later events of an aggregate whose event is parked',
    seedsMax: 5,
    world: consumerWorld,
    changes: [
      {
        file: 'src/readers/consumer/consumer-reader.ts',
        find: ' &&\n    !parked.holds(row)',
        replace: '',
      },
    ],
  },
  {
    name: 'removal-ignores-consumers',
    what: 'events are removed that a consumer has not handled',
    seedsMax: 5,
    world: { ...consumerWorld, ends: true, seconds: 8, faults: [] },
    changes: [
      {
        file: 'src/features/retention/reader-blockers.ts',
        find: '[...readers.reactions(), ...consumers]',
        replace: 'readers.reactions()',
      },
    ],
  },
  {
    name: 'consumer-drops-failed-event',
    what: 'a consumer passes over an event that failed too often without listing it',
    seedsMax: 5,
    world: consumerWorld,
    changes: [
      {
        file: 'src/readers/consumer/consumer-partition.ts',
        find: 'await parked.park(row, { message, attempts })\n      log.error',
        replace: 'log.error',
      },
    ],
  },
  {
    name: 'dead-letter-not-listed',
    what: 'the list of parked events of a handler lacks the oldest one',
    seedsMax: 10,
    world: failingWorld,
    changes: [
      {
        file: 'src/features/dead-letters/parked-events-api.ts',
        find: '(a.time < b.time ? -1 : 1))',
        replace: '(a.time < b.time ? -1 : 1)).slice(1)',
      },
    ],
  },
  {
    name: 'watch-goes-back',
    what: 'a watch reconnects without its last token, and gets an older answer from another node',
    seedsMax: 15,
    world: { ...smallWorld, watches: true, faults: ['crash', 'slow-link'] },
    changes: [
      { file: 'src/client/watch-resuming.ts', find: 'after: before?.token ?? after', replace: 'after' },
    ],
  },
  {
    name: 'watch-misses-last-change',
    what: 'a watch is not run again for a change within its minimum interval',
    seedsMax: 80,
    world: { ...smallWorld, watches: true },
    changes: [
      {
        file: 'src/features/live-queries/query-watches.ts',
        find: 'isOutdated ? Math.min(this.#dueInMs(next), keyedInMs) : keyedInMs',
        replace: 'keyedInMs',
      },
    ],
  },
  {
    name: 'partial-answer',
    what: 'a new read model answers before it has caught up',
    seedsMax: 40,
    world: { ...smallWorld, faults: ['join', 'slow-link', 'plugin'] },
    changes: [
      {
        file: 'src/readers/query/host/query-completion.ts',
        find: 'if (this.#hasCaughtUp && !this.hasTooManyParked())',
        replace: 'if (!this.hasTooManyParked())',
      },
    ],
  },
  {
    name: 'status-ignores-consumers',
    what: '`status` does not report the dead letters of a consumer',
    seedsMax: 5,
    world: consumerWorld,
    changes: [
      {
        file: 'src/diagnosis/health-monitor.ts',
        find: 'return { refused, consumers }',
        replace: 'return { refused, consumers: consumers.slice(0, 0) }',
      },
    ],
  },
  {
    name: 'status-without-problems',
    what: '`status` answers without the problems that the node has found',
    seedsMax: 5,
    world: smallWorld,
    changes: [
      {
        file: 'src/diagnosis/status-api.ts',
        find: 'toStatus(problems), brief)',
        replace: 'toStatus([]), brief)',
      },
    ],
  },
]
