// Lists the instances of a process manager page by page, each with a link to its story.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { InstanceList } from '../api/readers/processes-api.ts'
import { usePolled } from './calls.ts'
import { Failure, Section } from './elements.tsx'
import { formatCount, formatSince } from './format.ts'
import { hrefOfStory } from './routes.ts'

const pollMs = 5000
const filters = {
  Running: 'status=running',
  'Idle for an hour': 'status=running&idleMs=3600000',
  Ended: 'status=ended',
}

export function Instances({ name }: { readonly name: string }): JSX.Element {
  const [{ filter, after }, show] = useState({ filter: filters.Running, after: '' })
  const path = `v1/processes/${encodeURIComponent(name)}/instances?${filter}&${new URLSearchParams({ after })}`
  const { answer, error } = usePolled<InstanceList>(path, pollMs)
  const { aggregateType = '', instances = [], next = null } = answer ?? {}
  return (
    <Section id="instances" title="Instances" about={after === '' ? 'ordered by id' : `after ${after}`}>
      <p class="buttons">
        {Object.entries(filters).map(([label, one]) => (
          <button
            key={one}
            type="button"
            aria-pressed={one === filter}
            onClick={() => show({ filter: one, after: '' })}
          >
            {label}
          </button>
        ))}
        <button
          type="button"
          aria-disabled={next === null}
          onClick={() => show({ filter, after: next ?? '' })}
        >
          Next page
        </button>
      </p>
      <Failure error={error} />
      {answer?.instances.length === 0 && <p class="dim">There are none{next && ' on this page'}.</p>}
      <ol class="list" aria-labelledby="instances">
        {instances.map(({ id, status, isParked, lastStepAt, timers }) => (
          <li key={id}>
            <a href={hrefOfStory(`${aggregateType}/${id}`)}>{id}</a>
            <span class={isParked ? 'bad' : 'dim'}>
              {status}
              {isParked && ', parked'}, last step {formatSince(lastStepAt)} ago
              {timers > 0 && `, ${formatCount(timers, 'timer')}`}
            </span>
          </li>
        ))}
      </ol>
    </Section>
  )
}
