// The HTTP routes of stories and search.
import { z } from 'zod'
import { aggregateKey } from './event-schemas.ts'
import { type Operation, timeoutMs } from './operation.ts'
import { count, schemaOf, time } from './schema-of.ts'
import { type FoundList, type Story, visibleFound, visibleStory } from './story-api.ts'

const command = z.object({ aggregate: aggregateKey, command: z.string() })

const box = z.object({
  id: z.string().describe('Of the event, or of the step of the process.'),
  lane: count().describe('Place of its lane.'),
  time: time(),
  kind: z.enum(['event', 'step', 'refusal']),
  title: z.string(),
  data: z.unknown(),
  told: z.string().nullable().describe('The event that the process was told of. Its box may be left out.'),
  because: z.string().nullable().describe('The box that led to it.'),
  reason: z.string().nullable().describe('Why a command was refused, or a step failed.'),
  commands: z
    .array(
      command.extend({
        data: z.unknown(),
        state: z.enum(['done', 'refused', 'waits']),
        reason: z.string().nullable(),
      }),
    )
    .describe('That the process has decided.'),
  timers: z
    .array(
      z.object({
        name: z.string(),
        due: time(),
        state: z.enum(['waits', 'fired', 'cancelled']),
        commands: z.array(command),
      }),
    )
    .describe('Commands that are sent later.'),
  isEnd: z.boolean().describe('The instance of the process is over.'),
  isTimer: z.boolean().describe('A timer was due.'),
})

const story = schemaOf<Story>()(
  'Story',
  z.object({
    about: z.object({ kind: z.enum(['aggregate', 'event', 'command', 'correlation']), id: z.string() }),
    lanes: z.array(
      z.object({
        kind: z.enum(['aggregate', 'process']),
        name: z.string(),
        aggregate: aggregateKey.describe('Or the process and its instance.'),
      }),
    ),
    boxes: z.array(box).describe('In the order in which things happened.'),
    notes: z.array(z.string()).describe('What is not told, and why.'),
  }),
)

const found = schemaOf<FoundList>()(
  'Found',
  z.object({
    found: z.array(
      z.discriminatedUnion('kind', [
        z.object({ kind: z.literal('aggregate'), aggregate: aggregateKey }),
        z.object({
          kind: z.literal('event'),
          aggregate: aggregateKey,
          event: z.string().describe('Its id.'),
        }),
        z.object({
          kind: z.literal('type'),
          aggregateType: z.string(),
          eventType: z.string(),
          events: count(),
        }),
      ]),
    ),
    notAsked: z
      .array(aggregateKey)
      .describe('They may be there: nobody leads their partition who can be reached.'),
    lookedBackTo: time()
      .nullable()
      .describe('Before that, nobody has looked for it as the id of a command or a correlation.'),
  }),
)

export const storyOperations = {
  'GET /v1/find/:text': {
    id: 'find',
    group: 'events',
    right: 'events',
    isCheckedByItem: true,
    summary: 'Aggregates, events and types of events that are called so',
    description:
      'An id, or how it begins; the id of an event, a command or a correlation; or a part of a type of event. What the caller may not read is left out.',
    parameters: [timeoutMs],
    answers: { 200: { json: found } },
    call: { method: 'find', anyMember: true, forCaller: visibleFound },
  },
  'GET /v1/story/:of': {
    id: 'getStory',
    group: 'events',
    right: 'events',
    isCheckedByItem: true,
    summary: 'What led to what: events, what processes made of them, and what comes next',
    description:
      '`of` is an aggregate, `order/o-300`, or the id of an event, a command or a correlation. What the caller may not read is left out.',
    parameters: [timeoutMs],
    answers: { 200: { json: story } },
    errors: ['ENTITY_NOT_FOUND', 'TIMEOUT'],
    call: { method: 'story', anyMember: true, forCaller: visibleStory },
  },
} satisfies Readonly<Record<string, Operation>>
