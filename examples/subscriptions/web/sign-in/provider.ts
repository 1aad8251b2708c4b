// Signs in at an OpenID Connect provider, with an authorization code and PKCE.
import { ErrorResponse, ErrorTimeout, UserManager, WebStorageStateStore } from 'oidc-client-ts'
import type { provider } from '../../config/_provider.ts'
import type { Session, User } from './session.ts'

const timeoutMs = 10_000

/** The node names the provider, so that one build runs in every environment. */
async function createManager(nodeUrl: string): Promise<UserManager> {
  const response = await fetch(new URL('/api/sign-in', nodeUrl), { signal: AbortSignal.timeout(timeoutMs) })
  if (!response.ok) throw new Error(`The server answered ${response.status}. Reload the page.`)
  const { issuer, clientId, audience, scope, prompt } = (await response.json()) as typeof provider
  return new UserManager({
    authority: issuer,
    client_id: clientId,
    scope,
    ...(prompt && { prompt }),
    extraQueryParams: { audience },
    redirect_uri: `${location.origin}/`,
    post_logout_redirect_uri: `${location.origin}/`,
    requestTimeoutInSeconds: timeoutMs / 1000,
    // All tabs share one session. Every script of this origin can read its tokens, so load no script that you do not trust.
    userStore: new WebStorageStateStore({ store: localStorage }),
    // The client asks for a renewal when it needs one.
    automaticSilentRenew: false,
  })
}

export function providerSession(nodeUrl: string): Session {
  const created = createManager(nodeUrl)
  let notify: (user: User | undefined) => void

  async function announce() {
    const profile = (await (await created).getUser())?.profile
    notify(profile && { id: profile.sub, name: profile.name || profile.preferred_username || profile.sub })
  }

  /** Returns null if the provider has ended the session. */
  async function renewed(manager: UserManager): Promise<string | null> {
    try {
      return (await manager.signinSilent())?.access_token ?? null
    } catch (error) {
      // Without a refresh token, the library uses a hidden frame, which times out if the browser blocks its cookies.
      const isBlocked = error instanceof ErrorTimeout && !(await manager.getUser())?.refresh_token
      const isRefused = error instanceof ErrorResponse && /^invalid_grant$|_required$/.test(error.error ?? '')
      if (!isBlocked && !isRefused) throw error
      await manager.removeUser()
      await announce()
      return null
    }
  }

  return {
    testUsers: [],
    async start(listener) {
      notify = listener
      const manager = await created
      addEventListener('storage', announce)
      const { href, search } = location
      if (new URLSearchParams(search).has('state')) {
        // A code works once, so a reload must not send it again.
        history.replaceState(null, '', '/')
        const signedIn = await manager.signinCallback(href).catch(error => {
          if (error instanceof ErrorResponse) history.replaceState(null, '', `/${error.state ?? ''}`)
          throw error
        })
        // The hidden frame of a renewal shows no page.
        if (signedIn === undefined) return
        history.replaceState(null, '', `/${signedIn.state}`)
      }
      await announce()
    },
    // The library keeps `state` in this browser, so the provider never sees the secret of an invitation.
    signIn: async () => (await created).signinRedirect({ state: location.hash }),
    async signOut() {
      const manager = await created
      if (await manager.metadataService.getEndSessionEndpoint()) return manager.signoutRedirect()
      await manager.removeUser()
      await announce()
    },
    async getJwt({ renew }) {
      const manager = await created
      const known = await manager.getUser()
      if (known === null || !(renew || known.expired)) return known?.access_token ?? null
      // A refresh token may work only once, so one tab renews the JWT for all.
      return navigator.locks.request('renew-jwt', async () => {
        const latest = await manager.getUser()
        if (latest?.access_token !== known.access_token) return latest?.access_token ?? null
        const jwt = await renewed(manager)
        // A write to localStorage reaches other tabs a moment later than the release of the lock would.
        await new Promise(resolve => setTimeout(resolve, 500))
        return jwt
      })
    },
  }
}
