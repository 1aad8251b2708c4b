// The health check for fields that have no effect, in definitions, actions and options.

import { reportUnknownFields } from '../../api/input/unknown-fields.ts'
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/status/health-check.ts'
import type { StatusSources } from '../status-sources.ts'

const findIgnoredFields = ({ unknownFields }: StatusSources): Finding[] =>
  unknownFields.flatMap(({ owner, fields }) =>
    reportUnknownFields(owner, fields).map(({ field, what, todo }) => ({
      id: `${owner} ${field}`,
      what,
      todo,
    })),
  )

export const knownFieldsCheck: HealthCheck<StatusSources> = {
  name: 'known-fields',
  holds: 'Each field of a definition, an action or an options object has an effect',
  kind: 'plugin',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: findIgnoredFields,
}
