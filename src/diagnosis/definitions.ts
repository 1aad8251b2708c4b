// Describes the aggregates and queries that a node has loaded, for OpenAPI, shell completion and the dashboard.

import type { AggregateBinding } from '../aggregates/aggregate-code.ts'
import { definitionName } from '../aggregates/code-calls.ts'
import type { NodeApi } from '../api/node-api.ts'
import { jsonWithDefaults } from '../core/events/stored-type/with-defaults.ts'
import { eventIssues } from '../core/json/schema-issues.ts'
import type { QueryHost } from '../readers/query/query-host.ts'
import { type CodeGuard, unguarded } from '../time/code-guard.ts'

export function describeDefinitions(
  aggregates: ReadonlyMap<string, AggregateBinding>,
  queries: Pick<QueryHost, 'names' | 'reads'>,
  codeGuard: CodeGuard = unguarded,
): ReturnType<NodeApi['definitions']> {
  const commands = [...aggregates].map(([type, { definition }]) => [type, definition.commands] as const)
  const schemaCall = (type: string, eventType: string) => () => ({
    definition: definitionName(type),
    id: '*',
    input: `the schema of event ${eventType}`,
  })
  return {
    aggregates: new Map(
      commands.map(([type, schemas]) => [type, schemas === undefined ? null : Object.keys(schemas)]),
    ),
    commands: new Map(
      commands.flatMap(([type, schemas]) => (schemas === undefined ? [] : [[type, schemas]])),
    ),
    queries: queries.names(),
    questions: new Map(queries.reads().map(({ name, questions }) => [name, questions])),
    eventIssues(type, event) {
      const definition = aggregates.get(type)?.definition
      if (definition?.eventSchemas === undefined) return null
      return codeGuard.run(schemaCall(type, event.type), () => eventIssues(definition, event))
    },
    dataWithDefaults(type, event) {
      const definition = aggregates.get(type)?.definition
      if (definition?.eventSchemas === undefined) return event.data
      return codeGuard.run(schemaCall(type, event.type), () => jsonWithDefaults(definition, event))
    },
  }
}
