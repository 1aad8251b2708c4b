// Decides which steps of a run are encrypted, and what remains of them after an erasure.
import type { EventEnvelope } from '../../../core/events/event.ts'
import { hasFields, isReadablePersonal, wholeData } from '../../../core/events/personal-fields.ts'
import type { Reacted } from '../instance-state.ts'
import type { FlowFailure, RunState } from './flow.ts'

/** Whether an erasure would change the event. */
export const hasPersonalData = (event: EventEnvelope): event is EventEnvelope & { key: string } =>
  isReadablePersonal(event) && event.personal?.length !== 0

/** Adds the copy of its event to an input. Until the function takes it, the copy is erased with the original. */
export const withEvent = (input: Reacted, received: EventEnvelope): Reacted => ({
  ...input,
  received,
  ...(hasPersonalData(received) && { sealedWith: received.key }),
})

const erased = 'the text was erased with its subject'

/** Returns what remains of an encrypted step once its key is destroyed: names, codes, timers and the targets of commands. */
export function erasedForm(step: Reacted): Reacted {
  const { received, turn, sends } = step
  if (received !== undefined) return { ...step, received: withoutPersonalValues(received) }
  if (turn === undefined) return step
  const { answers, retries, stop } = turn
  return {
    ...step,
    turn: {
      ...turn,
      answers: answers.map(({ name, input, failure, attempts }) => ({
        name,
        ...(attempts !== undefined && { attempts }),
        ...(input !== undefined && { input }),
        ...(failure && { failure: erasedFailure(failure) }),
      })),
      ...(retries && { retries: retries.map(retry => ({ ...retry, message: erased })) }),
      ...(stop && { stop: { ...stop, reason: erased } }),
    },
    ...('state' in step && { state: erasedState(step.state as RunState) }),
    ...(sends && { sends: sends.map(one => ({ ...one, command: { type: one.command.type, data: {} } })) }),
  }
}

const erasedFailure = ({ details: _, ...failure }: FlowFailure): FlowFailure => ({
  ...failure,
  message: erased,
})

function erasedState(state: RunState): RunState {
  switch (state.status) {
    case 'running':
      return state.failing === undefined
        ? state
        : { ...state, failing: { ...state.failing, message: erased } }
    case 'stopped':
      return { ...state, reason: erased }
    case 'finished':
      return { ...state, result: null }
    case 'failed':
      return { ...state, error: erasedFailure(state.error) }
    case 'ended':
      return state
  }
}

/** The stand-ins are stored only with the original event. */
export function withoutPersonalValues(event: EventEnvelope): EventEnvelope {
  const { personal = [wholeData], data } = event
  if (personal.includes(wholeData) || !hasFields(data)) return { ...event, data: null, isErased: true }
  const nulls = personal.flatMap(name => (Object.hasOwn(data, name) ? [[name, null]] : []))
  return { ...event, data: { ...data, ...Object.fromEntries(nulls) }, isErased: true }
}
