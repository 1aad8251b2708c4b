// The limits, disconnects and streams of signed-in users, over HTTP/1.1.
import { runUsersOver } from './users-over.ts'

runUsersOver('HTTP/1.1')
