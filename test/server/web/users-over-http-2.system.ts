// The limits, disconnects and streams of signed-in users, over HTTP/2.
import { runUsersOver } from './users-over.ts'

runUsersOver('HTTP/2')
