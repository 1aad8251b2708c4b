// Lists what an aggregate or a run is waiting for, with the last error and the command that resolves it.
import type { JSX } from 'preact'
import { describeWait, purposeOf, type StoryWait } from '../api/status/story-waits.ts'
import { formatTime } from './format.ts'
import { useMay } from './rights.ts'
import { hrefOf, hrefOfRun } from './routes.ts'

export type Tone = 'good' | 'busy' | 'wait' | 'bad' | 'dim'

export const toneOfWait: Readonly<Record<StoryWait['state'], Tone>> = {
  waiting: 'wait',
  running: 'busy',
  failing: 'bad',
  limited: 'wait',
  paused: 'wait',
  parked: 'bad',
  refused: 'bad',
  stopped: 'bad',
  unknown: 'dim',
}

export function Waits(props: {
  readonly waits: readonly StoryWait[]
  /** Links each entry to its run or its reader. */
  readonly isLinked?: boolean
}): JSX.Element {
  const may = useMay()
  return (
    <ul class="waits">
      {props.waits.map((wait, index) => (
        <li key={index} class="card" data-tone={toneOfWait[wait.state]}>
          <p>
            <span>{describeWait({ ...wait, reason: null, resolve: null }, formatTime)}</span>{' '}
            {props.isLinked === true && may('status') && <OwnerLink {...wait.owner} />}
          </p>
          {wait.reason !== null && <p class="bad reason">{wait.reason}</p>}
          {wait.resolve !== null && (
            <p class="dim">
              {purposeOf(wait)}: <code>{wait.resolve}</code>
            </p>
          )}
        </li>
      ))}
    </ul>
  )
}

function OwnerLink({ kind, name, instance }: StoryWait['owner']): JSX.Element {
  if (kind === 'partition') return <a href={hrefOf([''])}>Show the cluster</a>
  if (kind === 'workflow' && instance !== null) return <a href={hrefOfRun(name, instance)}>Show the run</a>
  const listedAs = kind === 'activity' ? 'handler' : kind === 'workflow' ? 'process' : kind
  return <a href={hrefOf(['processing', listedAs, name])}>Show the {kind}</a>
}
