// Says at compile time that two types are the same.
import type { AnyAggregate, EventOf } from 'glyn-node'

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false

/** `same<A, B>()` compiles only when both are one type; for the compiler only. */
export function same<A, B>(..._: Same<A, B> extends true ? [] : [expected: A, found: B]): undefined {
  return undefined
}

/** The event types of an aggregate. */
export type TypeOf<Definition extends AnyAggregate> = EventOf<Definition>['type']

/** The data of one event type, selected as a user would. */
export type DataOf<Definition extends AnyAggregate, Type> = Extract<
  EventOf<Definition>,
  { type: Type; data: unknown }
>['data']
