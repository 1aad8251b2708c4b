// The single definition of command options. The library, HTTP, the OpenAPI document, clients, RPC and `send-command`
// all use this table.
import { type CommandOptions, commandOptionMethods } from '../../core/aggregate/command.ts'
import { checkName } from '../../core/aggregate/names.ts'
import { checkUnless } from '../../core/aggregate/unless.ts'
import { GlynError } from '../../core/errors.ts'
import { parseToken } from '../../core/history/token.ts'
import { showValue } from '../../core/text/format.ts'
import { checkMetadata } from '../input/check-arguments.ts'
import { pickOptions } from '../input/pick-options.ts'
import type { ExecuteOptions } from '../node-api.ts'
import type { Option } from '../operations/option.ts'
import { timeoutMsMax } from '../timeouts.ts'

/** Every option except the signal can be serialised. */
type SentOptions = Omit<ExecuteOptions, 'signal'>

interface ExecuteOption extends Option {
  check(value: unknown, name: string): void
}

const names = { minItems: 1, type: 'array', items: { type: 'string' } }

/** Options are in release order, which `--help` also uses. */
export const executeOptions: {
  readonly [Name in keyof SentOptions]-?: ExecuteOption
} = {
  commandId: {
    description:
      'The idempotency key: a retry with the same id returns the first outcome. With another command or other data, the id is refused. Generated if omitted.',
    schema: { type: 'string' },
    check: (value, name) => checkName(name, value),
    flag: [
      '--id <command-id>',
      'the id of the command; a retry with the same id gets the first outcome (default: a new id)',
    ],
  },
  retry: {
    description:
      'Set it if the command was sent before with this `commandId` and got no response. A rejection is then final: the earlier attempt, which may still arrive, has no effect.',
    schema: { type: 'boolean' },
    check: (value, name) => expect(typeof value === 'boolean', name, value, 'true or false'),
    flag: [
      '--retry',
      'mark the command as a retry of an unanswered attempt with this --id, which makes a rejection final (with --batch: every line)',
    ],
  },
  expectedSequence: {
    description:
      'The `sequence` of the state that the command is based on, or 0 for an aggregate without events. On a mismatch, the command fails with SEQUENCE_CONFLICT.',
    schema: { type: 'integer', minimum: 0 },
    check(value, name) {
      const allowed = 'a whole number: the sequence of the aggregate, 0 for one without events'
      expect(Number.isSafeInteger(value) && Number(value) >= 0, name, value, allowed)
    },
    flag: [
      '--expected-sequence <number>',
      'refuse the command unless the aggregate is at this sequence, as `state` shows it (0 means no events)',
    ],
  },
  unless: {
    description:
      'For a grouped aggregate: the command fails with SEQUENCE_CONFLICT if the group has a matching event after `after`. An omitted list matches everything.',
    schema: {
      type: 'object',
      properties: {
        after: {
          anyOf: [{ type: 'string' }, { $ref: '#/components/schemas/Position' }],
          description:
            'The position token or `position` of the read that the command is based on. After several reads, pass the earliest.',
        },
        aggregateTypes: names,
        eventTypes: names,
        aggregateIds: names,
      },
      required: ['after'],
      additionalProperties: false,
    },
    check: value => void checkUnless(value),
    flag: [
      '--unless <token>',
      'refuse the command if its group has events after this position token; also takes JSON with after, eventTypes, …',
    ],
    fromText: token => ({ after: token }),
  },
  after: {
    description:
      "A position token. In the global order (`order: 'cluster'`), the events of this command come after that position. The command fails with QUERY_LAGGING if the order does not reach it in time. If no reader uses the global order, the command is decided at once.",
    schema: { type: 'string' },
    check(value, name) {
      expect(typeof value === 'string', name, value, 'a token, as a command returned it')
      parseToken(String(value))
    },
    flag: ['--after <token>', 'put the events of this command after this position token in the global order'],
  },
  metadata: {
    description:
      'Strings that are copied to the events. Names that begin with `glyn.` are reserved, and are dropped.',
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

/** Copies and validates the options for the leader of an aggregate. Throws INVALID_ARGUMENT. */
export const readForLeader = (options: object): CommandOptions => read(options, leaderOptions)

function read(options: object, known: readonly (readonly [keyof SentOptions, ExecuteOption])[]): SentOptions {
  const found: Record<string, unknown> = {}
  for (const [name, option] of known) {
    const value = (options as SentOptions)[name]
    if (value === undefined) continue
    option.check(value, name)
    found[name] = value
  }
  return found
}

function expect(isValid: boolean, name: string, value: unknown, allowed: string): void {
  if (isValid) return
  throw new GlynError('INVALID_ARGUMENT', `${name} is ${showValue(value)}; allowed: ${allowed}`)
}
