// What the React hooks need from a client beyond its public calls. The two are separate bundles, so they use registered symbols.
import type { UserSession } from './user-session.ts'

export interface HookLink {
  readonly session: UserSession | undefined
  /** The hooks set this, to learn of every call of `execute`. */
  onExecute?: (type: string, id: string, commandId: string | undefined) => void
}

export const linkField: unique symbol = Symbol.for('glyn-node.hooks')

/** An option of `execute`: the credential of the user who issued the command earlier. */
export const senderOption: unique symbol = Symbol.for('glyn-node.sender')

/** An application's mock of a client has no link, and counts as a client without users. */
export const linkOf = (client: object): HookLink =>
  (client as { readonly [linkField]?: HookLink })[linkField] ?? { session: undefined }
