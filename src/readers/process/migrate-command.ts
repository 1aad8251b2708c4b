// The command that migrates an instance which receives no input.
import type { CommandEnvelope } from '../../core/aggregate/command.ts'
import { migratedId } from './derived-id.ts'
import { instanceType } from './process-aggregate.ts'

/**
 * `process` is the name under which the process is stored, and `version` is its active version. The command yields one
 * event, or none if there is nothing to migrate. It fails with AGGREGATE_FAILED if the migration does, and parks nothing.
 */
export const migrateCommand = (process: string, instance: string, version: number): CommandEnvelope => ({
  aggregate: { type: instanceType(process), id: instance },
  command: { type: 'Migrate', data: {} },
  commandId: migratedId(process, instance, version),
  metadata: {},
})
