// The single definition of command options. The library, HTTP, the OpenAPI document, clients, RPC and `send-command`
// all use this table.
import { type CommandOptions, commandOptionMethods } from '../core/command.ts'
import { GlynError } from '../core/errors.ts'
import { showValue } from '../core/format.ts'
import { checkName } from '../core/names.ts'
import { parseToken } from '../core/token.ts'
import { checkUnless } from '../core/unless.ts'
import { checkMetadata } from './check-arguments.ts'
import { pickOptions } from './check-option-names.ts'
import type { ExecuteOptions } from './node-api.ts'
import { type Option, timeoutMsMax } from './operation.ts'

/** Every option except the signal can be serialised. */
type SentOptions = Omit<ExecuteOptions, 'signal'>

interface ExecuteOption extends Option {
  /** `id` is the aggregate id, if known. */
  check(value: unknown, name: string, id?: string): void
}

const names = { minItems: 1, type: 'array', items: { type: 'string' } }

/** Options are in release order, which `--help` also uses. */
export const executeOptions: {
  readonly [Name in keyof SentOptions]-?: ExecuteOption
} = {
  commandId: {
    description: 'A retry with the same id returns the first outcome. Made when left out.',
    schema: { type: 'string' },
    check: (value, name) => checkName(name, value),
    flag: [
      '--id <command-id>',
      'the id of the command; the same id again gets the first outcome (default: a new one)',
    ],
  },
  retry: {
    description:
      'True: sent before with this `commandId`, without an answer. A rejection is final then: the earlier call, which may still arrive, takes no effect after it. Not on a shared store.',
    schema: { type: 'boolean' },
    check: (value, name) => expect(typeof value === 'boolean', name, value, 'true or false'),
    flag: [
      '--retry',
      'it was sent before with this --id and had no answer: a rejection now is final (with --batch: all its lines)',
    ],
  },
  expectedSequence: {
    description:
      'The `sequence` of the state that the command is based on, 0 for an aggregate without events. Refused with SEQUENCE_CONFLICT where the aggregate has moved on.',
    schema: { type: 'integer', minimum: 0 },
    check(value, name) {
      const allowed = 'a whole number: the sequence of the aggregate, 0 for one without events'
      expect(Number.isSafeInteger(value) && Number(value) >= 0, name, value, allowed)
    },
    flag: [
      '--expected-sequence <number>',
      'refuse the command unless the aggregate is at this sequence, as `state` shows it; 0: it has no events',
    ],
  },
  unless: {
    description:
      'For an aggregate of a group: refused with SEQUENCE_CONFLICT if an event of the group came after this place. Lists that are left out let all events count.',
    schema: {
      type: 'object',
      properties: {
        after: {
          anyOf: [{ type: 'string' }, { $ref: '#/components/schemas/Position' }],
          description: 'What the caller has read: a token, or a `position`. Of several, the earliest.',
        },
        aggregateTypes: names,
        eventTypes: names,
        aggregateIds: names,
      },
      required: ['after'],
      additionalProperties: false,
    },
    check: (value, _name, id) => void checkUnless(value, id),
    flag: [
      '--unless <token>',
      'for a group: refuse the command if something has happened in it after this token; or JSON with after, eventTypes, …',
    ],
    fromText: token => ({ after: token }),
  },
  after: {
    description:
      "A token: readers of all events in one order (`order: 'cluster'`) get the events of this command after what it stands for. QUERY_LAGGING if the order does not get there in time. Without such readers the command is decided at once.",
    schema: { type: 'string' },
    check(value, name) {
      expect(typeof value === 'string', name, value, 'a token, as a command returned it')
      parseToken(String(value))
    },
    flag: [
      '--after <token>',
      'in the order of all events, the events of this command come after what a command with this token did',
    ],
  },
  metadata: {
    description: 'Travels into the events. Names that begin with `glyn.` are left out: the node sets them.',
    schema: {
      type: 'object',
      propertyNames: { type: 'string' },
      additionalProperties: { type: 'string' },
    },
    check: value => void checkMetadata(value),
  },
  timeoutMs: {
    schema: { type: 'number', minimum: 1, maximum: timeoutMsMax },
    check(value, name) {
      const isValid = typeof value === 'number' && value >= 1 && value <= timeoutMsMax
      expect(isValid, name, value, `a number of milliseconds from 1 to ${timeoutMsMax}`)
    },
  },
}

const sentOptions = Object.entries(executeOptions) as [keyof SentOptions, ExecuteOption][]
/** The options that are forwarded to the leader, in table order. */
const leaderOptions = sentOptions.filter(([name]) => name in commandOptionMethods)

/** Copies the serialisable options that are set. */
export const pickSent = (options: object): SentOptions => pickOptions(options, executeOptions)

/** Copies and validates the serialisable options. Throws INVALID_ARGUMENT. */
export const readSent = (options: object): SentOptions => read(options, sentOptions)

/** Copies and validates the options for the leader of the aggregate `id`. Throws INVALID_ARGUMENT. */
export const readForLeader = (options: object, id: string): CommandOptions => read(options, leaderOptions, id)

function read(
  options: object,
  known: readonly (readonly [keyof SentOptions, ExecuteOption])[],
  id?: string,
): SentOptions {
  const found: Record<string, unknown> = {}
  for (const [name, option] of known) {
    const value = (options as SentOptions)[name]
    if (value === undefined) continue
    option.check(value, name, id)
    found[name] = value
  }
  return found
}

function expect(isValid: boolean, name: string, value: unknown, allowed: string): void {
  if (isValid) return
  throw new GlynError('INVALID_ARGUMENT', `${name} is ${showValue(value)}; allowed: ${allowed}`)
}
