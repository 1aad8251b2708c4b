// The fields of a handler's status that describe its calls, its pause and its fan-outs.
import { z } from 'zod'
import { waitReasons } from '../readers/reactions/waits.ts'
import { count, time } from './schema-of.ts'

export const callStatusFields = {
  isActivity: z.literal(true).exactOptional().describe('Set for a handler that is an activity.'),
  pausedBy: z
    .enum(['operator', 'restore'])
    .exactOptional()
    .describe('Set if it is paused. The activities of a restored cluster start paused.'),
  waitsForServer: z.literal(true).exactOptional().describe('Set if a new database server causes a pause.'),
  calls: z
    .object({
      running: count().describe(
        'The number of events whose call is running, or whose result is being recorded or sent.',
      ),
      waiting: count().describe('The number of events that wait for a free slot or for the rate limit.'),
      deferred: count().describe('The number of slow or failing events on the list of waiting retries.'),
    })
    .exactOptional()
    .describe('The events in progress, for an activity or a handler with `concurrency`.'),
  waitsFor: z
    .enum(['level', 'retry-list', 'refused-list'])
    .exactOptional()
    .describe(
      "The cluster's level is too low for activities, or the list of waiting retries or of refused commands is full.",
    ),
  waits: z
    .partialRecord(z.enum(waitReasons), count())
    .exactOptional()
    .describe(
      'The number of events that wait for each reason, without the events behind them. A reason that stops the whole reaction, such as `paused`, is present even if its number is 0. Later releases may add reasons.',
    ),
  failedAttempts: count()
    .exactOptional()
    .describe('The highest number of failed attempts at an event that is being retried.'),
  unhandledRejections: z
    .object({
      count: count(),
      event: z
        .string()
        .nullable()
        .describe('The event whose call created the last such promise, if that is known.'),
      message: z.string(),
      time: time(),
    })
    .exactOptional()
    .describe(
      "Set if a promise of the handler's file was rejected in the last 15 minutes, and nobody awaited it.",
    ),
  fanOuts: z
    .array(
      z.object({
        event: z.string(),
        pages: count().describe('The pages whose commands all have outcomes.'),
        commands: count().describe('The commands of these pages.'),
        startedAt: time().describe('When this node began or resumed the fan-out.'),
      }),
    )
    .exactOptional()
    .describe('The oldest fan-outs in progress, at most 20.'),
}
