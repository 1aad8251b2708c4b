// Stands in for the library of an identity provider. It asks `glyn-node dev` for JWTs, which needs no password.
import type { GetJwt } from 'glyn-node/client'

/** The address of the node. The bundler fills it in. */
declare const NODE_URL: string
export const nodeUrl = NODE_URL

export const users = [
  { id: 'ann', name: 'Ann', org: 'acme', company: 'Acme', role: 'admin' },
  { id: 'bob', name: 'Bob', org: 'acme', company: 'Acme', role: 'member' },
  { id: 'gina', name: 'Gina', org: 'globex', company: 'Globex', role: 'admin' },
  { id: 'hank', name: 'Hank', org: 'globex', company: 'Globex', role: 'member' },
] as const

export type User = (typeof users)[number]

export const findUser = (id: string | null): User | undefined => users.find(user => user.id === id)

/** Each tab has its own user. */
export const signedInUser = (): User | undefined => findUser(sessionStorage.getItem('user'))
export const signIn = (id: string): void => sessionStorage.setItem('user', id)

const jwts = new Map<User, string>()

export const getJwt: GetJwt = async ({ renew, signal }) => {
  const user = signedInUser()
  if (user === undefined) return null
  const cached = jwts.get(user)
  if (cached !== undefined && !renew) return cached
  const response = await fetch(`${nodeUrl}/v1/dev/sign-in`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({
      subject: user.id,
      claims: { org: user.org, role: user.role },
      validForMs: 300_000,
    }),
    signal,
  })
  if (!response.ok) throw new Error(await response.text())
  const { jwt } = (await response.json()) as { jwt: string }
  jwts.set(user, jwt)
  return jwt
}
