// Stands in for the library of an identity provider. It asks `glyn-node dev` for JWTs, which needs no password.
import type { GetJwt } from 'glyn-node/client'

/** The address of the node. The bundler fills it in. */
declare const NODE_URL: string
export const nodeUrl = NODE_URL

export const users = [
  { id: 'ann', name: 'Ann' },
  { id: 'bob', name: 'Bob' },
  { id: 'gina', name: 'Gina' },
  { id: 'hank', name: 'Hank' },
] as const

export type User = (typeof users)[number]

const findUser = (id: string | null): User | undefined => users.find(user => user.id === id)
export const nameOf = (id: string): string => findUser(id)?.name ?? id

/** Each tab has its own user. */
export const signedInUser = (): User | undefined => findUser(sessionStorage.getItem('user'))
export const signIn = (id: string): void => sessionStorage.setItem('user', id)

const jwts = new Map<User, string>()

export const getJwt: GetJwt = async ({ renew, signal }) => {
  const user = signedInUser()
  if (user === undefined) return null
  const cached = jwts.get(user)
  if (cached !== undefined && !renew) return cached
  const response = await fetch(`${nodeUrl.replace(/\/$/, '')}/v1/dev/sign-in`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ subject: user.id, validForMs: 300_000 }),
    signal,
  })
  if (!response.ok) throw new Error(await response.text())
  const { jwt } = (await response.json()) as { jwt: string }
  jwts.set(user, jwt)
  return jwt
}
