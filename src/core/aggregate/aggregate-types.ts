// Helper types that extract the state, commands, events and rejection codes from an aggregate definition.

import type { DomainEvent, EnvelopeOf, ReceivedEvent } from '../events/event.ts'
import type { ForgottenEvent, RemovedEvent } from '../events/system-events.ts'
import type { JsonForm } from '../json/json-form.ts'
import type { Aggregate, AnyAggregate } from './aggregate.ts'
import type { Command, WithOptionalData } from './command.ts'
import type { Outcome } from './outcome.ts'
import type { WithoutPersonal } from './personal-types.ts'

/** The state of an aggregate: `StateOf<typeof bankAccount>`. */
export type StateOf<Definition extends AnyAggregate> =
  Definition extends Aggregate<
    infer State,
    infer _Cmd extends Command,
    infer _Event extends DomainEvent,
    infer _Code extends string,
    infer _Sent extends Command
  >
    ? State
    : never

/**
 * The state as `loadAggregate` returns it, which is its JSON form: a `Date` is a string, and a `Map` is empty. Use it as
 * `(await node.loadAggregate(purse.type, id)).state as LoadedStateOf<typeof purse>`.
 */
export type LoadedStateOf<Definition extends AnyAggregate> = Emptied<JsonForm<StateOf<Definition>>>

type Emptied<Value> = Value extends string | number | boolean
  ? Value
  : Value extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
    ? Record<string, never>
    : Value extends object
      ? { [Name in keyof Value]: Emptied<Value[Name]> }
      : Value

/** The commands that a caller may send: `CommandOf<typeof bankAccount>`. */
export type CommandOf<Definition extends AnyAggregate> = NonNullable<Definition['~types']>['sent']

/**
 * The commands of this type, for the parameter of a call. `data` is optional where its default, `{}`, is valid. Against
 * the union of all commands, the compiler would explain a wrong field with the data of some other command.
 */
export type CommandNamed<Definition extends AnyAggregate, Type> = [
  WithType<CommandOf<Definition>, Type>,
] extends [never]
  ? WithOptionalData<CommandOf<Definition>>
  : WithOptionalData<WithType<CommandOf<Definition>, Type>>

type WithType<Cmd, Type> = Cmd extends Command ? ([Type & Cmd['type']] extends [never] ? never : Cmd) : never

/** The events of an aggregate, as its code writes them: `EventOf<typeof bankAccount>`. */
export type EventOf<Definition extends AnyAggregate> = Definition extends unknown
  ? '~types' extends keyof Definition
    ? NonNullable<Definition['~types']>['event']
    : Parameters<Definition['apply']>[1]
  : never

type PersonalNamesOf<Definition extends AnyAggregate> = '~types' extends keyof Definition
  ? NonNullable<Definition['~types']>['personal']
  : unknown

/** The events of an aggregate without their personal fields. */
export type KeptEventOf<Definition extends AnyAggregate> = Definition extends unknown
  ? WithoutPersonal<EventOf<Definition>, PersonalNamesOf<Definition>>
  : never

/** An event as `handle` writes it or as it is stored. Tests may use either form. */
export type EitherFormOf<Definition extends AnyAggregate> =
  EventOf<Definition> | ReceivedEvent<EventOf<Definition>>

/**
 * The types of the events that glyn-node adds to an aggregate: `glyn.Removed` if it declares `ends` or `carry`, and
 * `glyn.Forgotten` if it declares `subject`.
 */
export type SystemTypeOf<Definition extends AnyAggregate> = Definition extends unknown
  ? '~types' extends keyof Definition
    ? Extract<NonNullable<Definition['~types']>['system'], (RemovedEvent | ForgottenEvent)['type']>
    : never
  : never

/**
 * The events of an aggregate as readers see them, including `glyn.Removed` if it declares `ends` or `carry`, and
 * `glyn.Forgotten` if it declares `subject`. `event.type` narrows the type of `event.data`.
 */
export type EnvelopesOf<Definition extends AnyAggregate> = EnvelopeOf<
  EventOf<Definition> | Extract<RemovedEvent | ForgottenEvent, { readonly type: SystemTypeOf<Definition> }>
>

/** The rejection codes of an aggregate: `CodeOf<typeof bankAccount>`. */
export type CodeOf<Definition extends AnyAggregate> = Extract<
  ReturnType<Definition['handle']>,
  { readonly rejected: true }
>['code']

/** The possible outcomes of a command to an aggregate. */
export type OutcomeOf<Definition extends AnyAggregate> = Outcome<EventOf<Definition>, CodeOf<Definition>>
