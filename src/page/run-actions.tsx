// The buttons that retry and end a run, on its own page and in the list of runs.
import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import type { InstanceEnd, RefusedOutcome } from '../api/readers/processes-api.ts'
import { CallError, call } from './calls.ts'
import { confirmWithText, useDoing } from './elements.tsx'
import { useMay } from './rights.ts'

/** A retry waits for the outcomes of the commands that it resends. */
const retryMsMax = 60_000

async function retry(path: string, id: string): Promise<string> {
  const { refused } = await call<RefusedOutcome>(`${path}/refused/retry`, {
    method: 'POST',
    json: JSON.stringify({ of: id }),
    timeoutMs: retryMsMax,
  })
  if (refused[0] !== undefined) throw new CallError(null, `The retry failed: ${refused[0].message}`)
  return `Retry of ${id} requested.`
}

async function end(path: string, id: string): Promise<string> {
  const reason = await confirmWithText({
    title: `End the run ${id}?`,
    text: 'Its function will not continue, so nothing is compensated. A step that is in progress may still take effect. This cannot be undone.',
    label: 'Reason',
    action: 'End the run',
  })
  if (reason === null) return ''
  const { endedBy } = await call<InstanceEnd>(`${path}/instances/${encodeURIComponent(id)}/end`, {
    method: 'POST',
    json: JSON.stringify({ reason }),
  })
  return endedBy === 'operator' ? `The run ${id} is ended.` : `The run ${id} had already ended.`
}

export interface RunActions {
  /** The result of the last action. */
  readonly said: JSX.Element
  /** Returns the buttons of a run that has not ended, if the token allows them. */
  readonly buttonsOf: (id: string, canRetry: boolean) => JSX.Element | null
}

export function useRunActions(workflow: string, onDone: () => void): RunActions {
  const doing = useDoing()
  const may = useMay()
  const result = useRef<HTMLDivElement>(null)
  const button = (label: string, id: string, action: typeof retry): JSX.Element => (
    <button
      key={label}
      type="button"
      aria-disabled={doing.isBusy}
      aria-label={`${label}: ${id}`}
      onClick={() =>
        doing.run(async () => {
          const text = await action(`v1/processes/${encodeURIComponent(workflow)}`, id).finally(onDone)
          // The button is about to disappear, and would take the focus with it.
          if (text !== '') result.current?.focus({ preventScroll: true })
          return text
        })
      }
    >
      {label}
    </button>
  )
  return {
    said: (
      <div class="result" ref={result} tabIndex={-1}>
        {doing.said}
      </div>
    ),
    buttonsOf: (id, canRetry) =>
      may('operate') ? (
        <span class="buttons">
          {canRetry && button('Retry now', id, retry)}
          {button('End', id, end)}
        </span>
      ) : null,
  }
}
