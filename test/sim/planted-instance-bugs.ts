// Planted bugs in the causal order of process managers: one for each mechanism.
import type { PlantedBug } from './planted-bugs.ts'

const search = { inWorld: 'instances', seedsMax: 10 } as const
const folder = 'src/readers/reactions'

export const instanceBugs: readonly PlantedBug[] = [
  {
    name: 'earlier-events-unseen',
    what: 'a leader names no earlier event of an instance',
    ...search,
    changes: [
      {
        file: `${folder}/causal-order/lane-order.ts`,
        find: 'rows?.lastBefore(lane, place)',
        replace: 'null',
      },
    ],
  },
  {
    name: 'answer-of-lagging-cursor',
    what: 'an answer counts although a partition has not read its earlier events',
    ...search,
    changes: [
      {
        file: `${folder}/causal-order/earlier-rows.ts`,
        find: 'comparePlaces(place, end) > 0',
        replace: 'false',
      },
    ],
  },
  {
    name: 'question-never-repeated',
    what: 'an event waits permanently after an answer that came too early',
    ...search,
    changes: [
      { file: `${folder}/causal-order/earlier-rows.ts`, find: 'unasked.push(question)', replace: '' },
    ],
  },
  {
    name: 'earlier-event-times-out',
    what: 'an event goes ahead after one wait for the earlier event, even if that has not arrived',
    ...search,
    changes: [
      {
        file: `${folder}/causal-order/lane-order.ts`,
        find: 'answer === true || signal.aborted',
        replace: 'true',
      },
    ],
  },
  {
    name: 'instances-give-way-early',
    what: 'instances continue without a partition as soon as queries do',
    ...search,
    // A partition stalls while the others continue.
    world: {
      ordered: true,
      standstill: true,
      upgrades: false,
      restores: false,
      faults: [],
      seconds: 0.5,
      clients: 6,
    },
    changes: [
      {
        file: `${folder}/causal-order/lane-order.ts`,
        find: '>= giveWayMs - unavailableWaitMs',
        replace: '> 0',
      },
    ],
  },
  {
    name: 'predecessor-not-awaited',
    what: 'an event that was sent ahead is decided before its predecessor',
    ...search,
    changes: [
      {
        file: 'src/aggregates/command-executor.ts',
        find: 'predecessors.require(leadership, actor, envelope)',
        replace: '',
      },
    ],
  },
  {
    name: 'rejection-overtakes-events',
    what: 'a rejection reaches its instance before the events that were stored before it',
    ...search,
    changes: [
      {
        file: 'src/readers/process/order-rejection.ts',
        find: 'if (search === undefined) return true',
        replace: 'return true',
      },
    ],
  },
]
