// The limits, disconnects and streams of signed-in users, over HTTP/2.
// Runs in its own process: users-over.ts adds its tests to the root test.
import { runUsersOver } from './users-over.ts'

runUsersOver('HTTP/2')
