// Signed-in users, as commands and events record them.

/** A signed-in user, whose JWT a node has verified. */
export interface User<Claims = Readonly<Record<string, unknown>>> {
  /** The `sub` claim: the identity provider's id of the user. */
  readonly subject: string
  /** The `iss` claim. */
  readonly issuer: string
  /** The output of the `claims` schema in `config/users.ts`, as JSON. It is empty without a schema. */
  readonly claims: Claims
}

/** In `glyn.by`, the subject of a user follows this prefix. It is reserved, so that no access token can pass as a user. */
export const userNamePrefix = 'glyn:user/'

/** The name of a route follows this prefix, if the route has sent a command as the application. */
export const routeNamePrefix = 'glyn:route/'

/** The option that passes the user of a command from the HTTP server to the node. No request and no client can set it. */
export const sentBy = Symbol('user')

/** Leaves room for the user's scope within `limits.nameBytesMax`. */
export const userCommandIdBytesMax = 200
