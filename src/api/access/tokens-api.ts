// The API of named HTTP access tokens, shared by the library, HTTP and the CLI.

import { hash } from 'node:crypto'
import type { AccessToken, Verb } from '../../core/access/rights.ts'
import type { Moment } from '../../time/moment.ts'
import type { ReadOptions } from '../readers/queries-api.ts'

/** The prefix makes a leaked token recognisable. */
export const secretPrefix = 'glyn_'

/** Tokens are random: their hashes need no salt. */
export const hashOfToken = (token: string): string => hash('sha256', token)

/** A named access token, without its secret. */
export type TokenStatus = Pick<AccessToken, 'name' | 'may' | 'created'> & {
  /** The expiry time in ISO 8601, or null if the token is valid until it is revoked. @format date-time */
  readonly expires: string | null
}

/** The permissions and expiry of a new access token. */
export interface NewToken extends ReadOptions {
  /** The permissions, such as `execute bank_account/* DepositMoney`, `query balance` or `metrics`. See docs/operate/access-tokens.md. */
  readonly may: readonly string[]
  /** A time in the future. If null or omitted, the token is valid until it is revoked. */
  readonly expires?: Moment | null
}

/** Manages the named access tokens of the HTTP API. Changes are replicated to all members. */
export interface TokensApi {
  /** Lists the access tokens sorted by name, including expired ones. */
  list(options?: ReadOptions): Promise<readonly TokenStatus[]>
  /**
   * Resolves with the secret, which cannot be retrieved again because only its hash is stored. Throws INVALID_ARGUMENT
   * for a duplicate name or unknown permission, and while a member runs a release without tokens.
   */
  create(name: string, token: NewToken): Promise<TokenStatus & { readonly token: string }>
  /** Adds permissions. Throws ENTITY_NOT_FOUND, or INVALID_ARGUMENT for an unknown permission. */
  allow(name: string, may: readonly string[], options?: ReadOptions): Promise<TokenStatus>
  /** Revokes the token on every node and closes its streams. Throws ENTITY_NOT_FOUND. */
  revoke(name: string, options?: ReadOptions): Promise<void>
}

/** The caller's permissions, as the server reports them. */
export interface OwnAccess {
  /** The name of the access token. Null for an unnamed caller, which has every permission. */
  readonly name: string | null
  /**
   * Permissions, such as `execute bank_account/* DepositMoney`, `query balance` or `metrics`. `*` allows everything.
   */
  readonly may: readonly string[]
  /** The verbs for which the caller has any permission, including implied ones. */
  readonly verbs: readonly Verb[]
}
