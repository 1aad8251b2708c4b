// What the page needs from a way to sign in.
import type { GetJwt } from 'glyn-node/client'

export interface User {
  readonly id: string
  readonly name: string
}

export interface Session {
  /** The users who can sign in without a password. There are none in production. */
  readonly testUsers: readonly User[]
  /** Calls the listener with the current user, and again after each change. */
  start(listener: (user: User | undefined) => void): Promise<void>
  signIn(testUser?: string): Promise<void>
  signOut(): Promise<void>
  readonly getJwt: GetJwt
}
