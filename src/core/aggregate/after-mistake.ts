// The types of a definition that has a compile error. The compiler then takes the first overload of `defineAggregate`, and
// infers nothing from its functions. Events of the type `never` would cause errors in every file that uses the aggregate.
import type { DomainEvent } from '../events/event.ts'
import type { SchemaEvents } from './schema-events.ts'

/** Infers what is known in spite of a mistake. It accepts any definition. */
export type Remains<Events, Field extends string> = { readonly events?: Events } & {
  readonly [Name in Field]: unknown
}

/** `Result` stays `never` if the compiler has skipped `handle`. */
export type IfSkipped<Result, Substitute> = [Result] extends [never] ? Substitute : never

/** The events as far as the field `events` declares them, by schemas or in the list `Listed`. */
export type DeclaredEvents<Events, Listed extends string> = [SchemaEvents<Events>] extends [never]
  ? Unchecked<[Listed] extends [never] ? string : Listed>
  : SchemaEvents<Events>

// biome-ignore lint/suspicious/noExplicitAny: Every use of data that could not be inferred must compile.
type Unchecked<Type> = Type extends string ? DomainEvent<Type, any> : never
