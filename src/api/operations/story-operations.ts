// The HTTP routes of stories and search.

import { visibleFound, visibleStory } from '../status/story-api.ts'
import { type Operation, timeoutMs } from './operation.ts'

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
    answers: { 200: { json: 'Found' } },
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
    answers: { 200: { json: 'Story' } },
    errors: ['ENTITY_NOT_FOUND', 'TIMEOUT'],
    call: { method: 'story', anyMember: true, forCaller: visibleStory },
  },
} satisfies Readonly<Record<string, Operation>>
