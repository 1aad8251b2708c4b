// Sends a command to an aggregate, from a schema-derived form or a JSON text box.
import type { JSX, TargetedSubmitEvent } from 'preact'
import { useId, useState } from 'preact/hooks'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { Outcome } from '../core/aggregate/outcome.ts'
import { CallError, call } from './calls.ts'
import { type CommandFields, type Field, writeData } from './command-fields.ts'
import { useDoing } from './elements.tsx'
import { formatCount } from './format.ts'

/** The HTTP status of a domain rejection. */
const rejectedStatus = 422

interface Attempt {
  readonly commandId: string
  readonly text: string
}

export function CommandForm(props: {
  readonly aggregate: AggregateKey
  /** The commands in the type's schemas. Empty if it has no schemas. */
  readonly commands: readonly CommandFields[]
  readonly onDone: () => void
}): JSX.Element {
  const { aggregate, commands, onDone } = props
  const [name, setName] = useState(commands[0]?.name ?? '')
  /** The last attempt that got no response. Submitting the same command again is a retry. */
  const [unanswered, setUnanswered] = useState<Attempt | null>(null)
  const doing = useDoing()
  const id = useId()
  const fields = commands.find(command => command.name === name)?.fields ?? null

  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const form = new FormData(event.currentTarget)
    const typed = (field: string): string | null => form.get(field)?.toString() ?? null
    void doing.run(async () => {
      const data =
        fields === null ? checkJson(typed('data') ?? '') : writeData(fields, field => typed(`field ${field}`))
      const text = JSON.stringify([aggregate, name, data])
      const isRetry = unanswered?.text === text
      const commandId = isRetry ? unanswered.commandId : createId()
      setUnanswered({ commandId, text })
      const outcome = await call<Outcome>(
        `v1/aggregates/${encodeURIComponent(aggregate.type)}/${encodeURIComponent(aggregate.id)}/commands`,
        {
          method: 'POST',
          json: `{"command":${JSON.stringify(name)},"commandId":"${commandId}","retry":${isRetry},"data":${data}}`,
          alsoFine: [rejectedStatus],
        },
      ).catch((error: unknown) => {
        if (error instanceof CallError && error.code === null)
          throw new CallError(
            null,
            `${error.message}, so the outcome is unknown. It is safe to send the command again: it takes effect only once.`,
          )
        throw error
      })
      setUnanswered(null)
      onDone()
      if (outcome.type === 'rejected') throw new CallError(outcome.code, `Rejected: ${outcome.message}`)
      const { events } = outcome
      if (events.length === 0) return 'Accepted, with no events.'
      return `Accepted: ${formatCount(events.length, 'event')}, ${events.map(({ type }) => type).join(', ')}.`
    })
  }

  return (
    <form class="command" aria-label="Send a command" onSubmit={submit}>
      <label>
        Command
        {commands.length === 0 ? (
          <input
            required
            value={name}
            onInput={event => setName(event.currentTarget.value)}
            autocapitalize="none"
          />
        ) : (
          <select value={name} onChange={event => setName(event.currentTarget.value)}>
            {commands.map(command => (
              <option key={command.name}>{command.name}</option>
            ))}
          </select>
        )}
      </label>
      {fields === null ? (
        <label key={name}>
          Data, as JSON
          <textarea name="data" rows={3} spellcheck={false} defaultValue="{}" />
        </label>
      ) : (
        fields.map(field => (
          <FieldInput key={`${name} ${field.name}`} field={field} id={`${id}-${field.name}`} />
        ))
      )}
      <button type="submit" class="primary" disabled={doing.isBusy}>
        Send
      </button>
      {doing.said}
    </form>
  )
}

/** `value` is the initial value. */
export function FieldInput(props: {
  readonly field: Field
  readonly id: string
  readonly value?: string
}): JSX.Element {
  const { field, id, value = '' } = props
  const { name, kind, isRequired, choices, description } = field
  const about = { name: `field ${name}`, 'aria-describedby': description === '' ? undefined : id }
  const hint = description === '' ? null : <small id={id}>{description}</small>
  if (kind === 'boolean')
    return (
      <label class="check">
        <input type="checkbox" defaultChecked={value !== ''} {...about} /> {name} {hint}
      </label>
    )
  return (
    <label>
      <span>
        {name} {!isRequired && <span class="dim">(optional)</span>}
      </span>
      {kind === 'choice' ? (
        <select {...about} required={isRequired} defaultValue={value}>
          {!isRequired && <option />}
          {choices.map(choice => (
            <option key={choice}>{choice}</option>
          ))}
        </select>
      ) : (
        <input
          {...about}
          defaultValue={value}
          {...(kind === 'number' ? { type: 'number', step: 'any', required: isRequired } : { type: 'text' })}
          autocomplete="off"
        />
      )}
      {hint}
    </label>
  )
}

/** Returns the text, or throws CallError. */
export function checkJson(text: string): string {
  if (text.trim() === '') return '{}'
  try {
    JSON.parse(text)
    return text
  } catch (cause) {
    throw new CallError(null, `The data is not valid JSON: ${(cause as Error).message}`, { cause })
  }
}

/** `crypto.randomUUID` is unavailable on remote pages without TLS. */
const createId = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), byte => byte.toString(16).padStart(2, '0')).join('')
