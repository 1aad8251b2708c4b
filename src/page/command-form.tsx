// Sends a command to an aggregate, from a schema-derived form or a JSON text box.
import type { JSX, TargetedSubmitEvent } from 'preact'
import { useState } from 'preact/hooks'
import type { AggregateKey } from '../core/aggregate/command.ts'
import { CallError } from './calls.ts'
import { type CommandFields, writeData } from './command-fields.ts'
import { DataInputs, readJson, readValues } from './data-inputs.tsx'
import { useDoing } from './elements.tsx'
import { formatCount } from './format.ts'
import { sendOnce } from './send-once.ts'

export function CommandForm(props: {
  readonly aggregate: AggregateKey
  /** The commands in the type's schemas. Empty if it has no schemas. */
  readonly commands: readonly CommandFields[]
  readonly onDone: () => void
}): JSX.Element {
  const { aggregate, commands, onDone } = props
  const [typed, setName] = useState('')
  const { name, fields } = commands.find(one => one.name === typed) ??
    commands[0] ?? { name: typed, fields: null }
  const doing = useDoing()

  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const form = event.currentTarget
    void doing.run(async () => {
      const data = fields === null ? readJson(form) : writeData(fields, readValues(form, fields))
      const outcome = await sendOnce(aggregate, { command: name, data }, () => form.isConnected)
      onDone()
      if (outcome.type === 'rejected') throw new CallError(outcome.code, `Rejected: ${outcome.message}`)
      const { events, replayed } = outcome
      const types = events.map(({ type }) => `, ${type}`).join('')
      const earlier = replayed ? ' The earlier attempt had taken effect, and was not repeated.' : ''
      return `Accepted: ${formatCount(events.length, 'event')}${types}.${earlier}`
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
      <DataInputs key={commands.length === 0 ? '' : name} label="Data" fields={fields} />
      <button type="submit" class="primary" aria-disabled={doing.isBusy}>
        Send
      </button>
      {doing.said}
    </form>
  )
}
