// Finds the defaults in an aggregate's event schemas that a node would refuse to store.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { findBadDefault } from '../../../core/events/stored-type/with-defaults.ts'
import type { CheckContext } from '../context.ts'
import { finding, type ReleaseFinding } from '../finding.ts'
import type { Definition } from '../release.ts'

/** It only warns, because `handle` may always set the field. */
export const checkDefaults = (
  { code }: CheckContext,
  subject: Definition<AnyAggregate>,
): readonly ReleaseFinding[] =>
  Object.entries(subject.definition.eventSchemas ?? {}).flatMap(([type, schema]) => {
    let problem: string | undefined
    code.run(() => {
      problem = schema && findBadDefault(schema)
    })
    if (problem === undefined) return []
    const text = `a command fails if it writes ${type} without a field that has a default: ${problem}`
    return finding('warning', 'load', subject, text, 'See docs/build/event-versions.md.')
  })
