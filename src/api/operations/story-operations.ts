// The HTTP routes of stories and search.

import { visibleTimeline } from '../status/run-timeline.ts'
import { visibleFound, visibleStory } from '../status/story-api.ts'
import { type Operation, positive, timeoutMs } from './operation.ts'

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
  'GET /v1/processes/:name/instances/:id/timeline': {
    id: 'getTimeline',
    group: 'processes',
    right: 'status',
    summary: 'Returns the steps, commands and waits of a run of a workflow, and what comes next',
    description: 'Results and errors need the permission `events glyn.process.<name>/<id>`.',
    parameters: [
      { name: 'before', description: 'The `earlier` of the previous response.', schema: positive },
      timeoutMs,
    ],
    answers: { 200: { json: 'RunTimeline' } },
    errors: ['ENTITY_NOT_FOUND', 'TIMEOUT'],
    call: { method: 'timeline', forCaller: visibleTimeline },
  },
} satisfies Readonly<Record<string, Operation>>
