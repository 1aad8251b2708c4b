// Checks that the installed NATS server can sync every write, which a fair comparison needs.
import { spawnSync } from 'node:child_process'

/** The output of `nats-server --version`, or null if there is no such program. */
function versionOutput(): string | null {
  const { status, stdout } = spawnSync('nats-server', ['--version'], { encoding: 'utf8', timeout: 10_000 })
  return status === 0 ? stdout : null
}

/** Returns why NATS cannot be measured, or null. */
export function natsIsMissing(output = versionOutput()): string | null {
  const advice = 'Put nats-server 2.10 or newer on the PATH.'
  if (output === null) return `nats-server was not found. ${advice}`
  const [version, major, minor] = /(\d+)\.(\d+)\.\d+/.exec(output) ?? []
  if (version === undefined) return `nats-server printed no version: ${output.trim()}. ${advice}`
  return Number(major) > 2 || (Number(major) === 2 && Number(minor) >= 10)
    ? null
    : `nats-server ${version} lacks "sync_interval: always", so it acknowledges writes before they are durable. ${advice}`
}
