// Planted bugs in workflows: one for each of the guarantees 1, 5, 7, 11, 12 and 14 in README.md.
import type { PlantedBug } from './planted-bugs.ts'

const search = { inWorld: 'workflows', seedsMax: 10 } as const
const folder = 'src/readers/process/workflow'

export const workflowBugs: readonly PlantedBug[] = [
  {
    name: 'run-outruns-its-turn',
    what: 'a run calls its next steps before the previous result is committed',
    ...search,
    changes: [
      {
        file: `${folder}/live-run.ts`,
        find: 'const isStored = await this.log.append({ ...step, turn })',
        replace: `const appending = this.log.append({ ...step, turn })
    const isEarly = turn.answers.some(one => 'value' in one) && turn.starts.some(one => one.kind === 'step')
    if (isEarly) {
      appending.catch(() => {})
      this.log.notice({ sequence: record.sequence + 1, index: this.#scope.commitIndex(), metadata: '{}' }, step)
    }
    const isStored = isEarly || (await appending)`,
      },
    ],
  },
  {
    name: 'wait-takes-newest-event',
    what: 'a wait takes the newest of the events that have arrived before it',
    ...search,
    changes: [
      { file: `${folder}/run-inbox.ts`, find: 'events.entries().find(', replace: '[...events].findLast(' },
    ],
  },
  {
    name: 'failure-not-held-back',
    what: 'a failure is thrown while a parallel step is unfinished',
    ...search,
    changes: [{ file: `${folder}/execution.ts`, find: 'this.#calls > 0 || ', replace: '' }],
  },
  {
    name: 'gate-skips-running-runs',
    what: 'the release gate replays only the runs that are stopped already',
    ...search,
    changes: [
      {
        file: `${folder}/replayed-turns.ts`,
        find: 'record.stop !== undefined',
        replace: 'record.stop === undefined',
      },
    ],
  },
  {
    name: 'running-run-loses-its-key',
    what: 'an erasure does not wait for the end of a run',
    ...search,
    changes: [{ file: `${folder}/host-workflow.ts`, find: 'ended || run === undefined', replace: 'true' }],
  },
  {
    name: 'occurrences-overlap',
    what: 'an occurrence does not wait for the end of the previous run',
    ...search,
    changes: [
      {
        file: `${folder}/scheduler.ts`,
        find: '{ input, state: { ...later, running: id }, sends: [begin] }',
        replace: '{ ...waitingAs(later, input), sends: [begin] }',
      },
    ],
  },
]
