// The rolling restarts that rotate the cluster secret, as docs/operate/security.md lists them.
import { readFileSync } from 'node:fs'

/** For each pass, the names of the `--secret-file` and of the `--next-secret-file`, if there is one: `old` or `new`. */
export const secretPasses = [
  ...readFileSync(new URL('../../docs/operate/security.md', import.meta.url), 'utf8').matchAll(
    /^\d\. Restart .*`--secret-file (\w+)\.key(?: --next-secret-file (\w+)\.key)?`/gm,
  ),
].map(([, ...secrets]) => secrets.filter(secret => secret !== undefined))
