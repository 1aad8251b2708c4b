// The schemas of the requests that write or name aggregates.
import { z } from 'zod'
import { commandListMax } from '../commands/command-request.ts'
import { executeOptions } from '../commands/execute-options.ts'
import { timeoutMsMax } from '../timeouts.ts'

const commandFields = {
  command: z.string().describe('The name of the command.'),
  data: z.unknown().optional().describe('The data of the command. Defaults to `{}`.'),
  ...Object.fromEntries(
    Object.entries(executeOptions).map(([name, { description, schema }]) => [
      name,
      z
        .unknown()
        .optional()
        .meta({ description, ...schema }),
    ]),
  ),
}

/** Matches a response to its request line. Defaults to the line number. */
const key = z.union([z.string(), z.number()])

const aggregateKey = z.object({ type: z.string(), id: z.string() })

export const aggregateRequests = {
  AggregateKey: aggregateKey,
  Command: z.strictObject(commandFields),
  BatchCommand: z.strictObject({ key: key.optional(), type: z.string(), id: z.string(), ...commandFields }),
  CommandList: z.strictObject({
    commands: z
      .array(z.strictObject({ type: z.string(), id: z.string(), ...commandFields }))
      .min(1)
      .max(commandListMax),
  }),
  Append: z.strictObject({
    key: key.optional(),
    type: z.string(),
    id: z.string(),
    expectedSequence: z
      .int()
      .min(0)
      .describe('The sequence of the last event before these, or 0 for a new aggregate.'),
    commandId: z.string(),
    time: z.string().describe('ISO 8601: when the events were decided.'),
    metadata: z.record(z.string(), z.string()).optional(),
    events: z
      .array(
        z.strictObject({
          type: z.string(),
          version: z.int().min(1).optional().describe('The schema version of the data. Defaults to 1.'),
          data: z.unknown().optional(),
          dataText: z
            .string()
            .optional()
            .describe('Instead of `data`: JSON in a string, which is stored unchanged.'),
        }),
      )
      .min(1),
    imported: z
      .literal(true)
      .optional()
      .describe(
        'An earlier release stored these events, so they may exceed the limits on nesting and metadata.',
      ),
    timeoutMs: z.number().min(1).max(timeoutMsMax).optional(),
  }),
  SnapshotRebuild: z.strictObject({ type: z.string(), id: z.string().optional() }),
  Message: z.strictObject({
    type: z.string(),
    data: z.unknown().optional(),
    aggregate: aggregateKey.optional(),
  }),
}
