// The HTTP routes of stories and search.
import { z } from 'zod'
import { aggregateKey } from './event-schemas.ts'
import { type Operation, timeoutMs } from './operation.ts'
import { count, schemaOf, time } from './schema-of.ts'
import { type FoundList, type Story, visibleFound, visibleStory } from './story-api.ts'

const command = z.object({ aggregate: aggregateKey, command: z.string() })

const box = z.object({
  id: z.string().describe('The id of the event or process step.'),
  lane: count().describe('An index into `lanes`.'),
  time: time(),
  kind: z.enum(['event', 'step', 'refusal']),
  title: z.string(),
  data: z.unknown(),
  told: z
    .string()
    .nullable()
    .describe('The id of the event that the process manager received. The box of that event may be absent.'),
  because: z.string().nullable().describe('The id of the box that caused this one.'),
  reason: z.string().nullable().describe('Why a command was refused, or a step failed.'),
  commands: z
    .array(
      command.extend({
        data: z.unknown(),
        state: z.enum(['done', 'refused', 'waits']),
        reason: z.string().nullable(),
      }),
    )
    .describe('The commands that the process manager decided in this step.'),
  timers: z
    .array(
      z.object({
        name: z.string(),
        due: time(),
        state: z.enum(['waits', 'fired', 'cancelled']),
        commands: z.array(command),
      }),
    )
    .describe('The timers that this step set, with their commands.'),
  isEnd: z.boolean().describe('True if the process instance has ended.'),
  isTimer: z.boolean().describe('True if a timer triggered this step.'),
})

const story = schemaOf<Story>()(
  'Story',
  z.object({
    about: z.object({ kind: z.enum(['aggregate', 'event', 'command', 'correlation']), id: z.string() }),
    lanes: z.array(
      z.object({
        kind: z.enum(['aggregate', 'process']),
        name: z.string(),
        aggregate: aggregateKey.describe('The aggregate, or the process manager and its instance.'),
      }),
    ),
    boxes: z.array(box).describe('In causal order: no effect precedes its cause.'),
    notes: z.array(z.string()).describe('What the story omits, and why.'),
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
          event: z.string().describe('The id of the event.'),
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
      .describe('Aggregates that may exist, but whose partition has no reachable leader.'),
    lookedBackTo: time()
      .nullable()
      .describe(
        'How far back command and correlation ids were searched. Null if the whole history was searched.',
      ),
  }),
)

export const storyOperations = {
  'GET /v1/find/:text': {
    id: 'find',
    group: 'events',
    right: 'events',
    isCheckedByItem: true,
    summary: 'Searches for aggregates, events and event types',
    description:
      '`text` is an aggregate id or its prefix; an event, command or correlation id; or part of an event type. Results that the caller may not read are omitted.',
    parameters: [timeoutMs],
    answers: { 200: { json: found } },
    call: { method: 'find', anyMember: true, forCaller: visibleFound },
  },
  'GET /v1/story/:of': {
    id: 'getStory',
    group: 'events',
    right: 'events',
    isCheckedByItem: true,
    summary: 'Returns the causal trace of a business case: its events, process steps and pending work',
    description:
      '`of` is an aggregate such as `order/o-300`, or an event, command or correlation id. Steps that the caller may not read are omitted.',
    parameters: [
      {
        name: 'linkedOnly',
        description:
          'Returns only the steps that are linked by id, and does not search for the commands of handlers and other clients.',
        schema: { type: 'boolean', default: false },
      },
      timeoutMs,
    ],
    answers: { 200: { json: story } },
    errors: ['ENTITY_NOT_FOUND', 'TIMEOUT'],
    call: { method: 'story', anyMember: true, forCaller: visibleStory },
  },
} satisfies Readonly<Record<string, Operation>>
