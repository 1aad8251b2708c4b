// Signs in under `npm run dev`. It asks `glyn-node dev` for JWTs, which needs no password. Each tab has its own user.
import type { Session, User } from './session.ts'

const testUsers = [
  { id: 'ann', name: 'Ann' },
  { id: 'bob', name: 'Bob' },
  { id: 'gina', name: 'Gina' },
  { id: 'hank', name: 'Hank' },
]

export function developmentSession(nodeUrl: string): Session {
  const jwts = new Map<User, string>()
  const current = () => testUsers.find(({ id }) => id === sessionStorage.getItem('user'))
  let notify: (user: User | undefined) => void

  async function signIn(id = '') {
    sessionStorage.setItem('user', id)
    notify(current())
  }

  return {
    testUsers,
    async start(listener) {
      notify = listener
      notify(current())
    },
    signIn,
    signOut: () => signIn(),
    async getJwt({ renew, signal }) {
      const user = current()
      if (user === undefined) return null
      const cached = jwts.get(user)
      if (cached !== undefined && !renew) return cached
      const response = await fetch(new URL('/v1/dev/sign-in', nodeUrl), {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ subject: user.id, validForMs: 300_000 }),
        signal,
      })
      if (!response.ok) throw new Error(await response.text())
      const { jwt } = (await response.json()) as { jwt: string }
      jwts.set(user, jwt)
      return jwt
    },
  }
}
