// `npm start` runs the application as one process, with the variables of .env. Its arguments go to the node.
import { existsSync } from 'node:fs'

if (existsSync('.env')) process.loadEnvFile()

const required = [
  'OIDC_ISSUER',
  'OIDC_CLIENT_ID',
  'OIDC_AUDIENCE',
  'WEBHOOK_SECRET', // billing demo
]
const problems = required.filter(name => !process.env[name]).map(name => `${name} is not set.`)
if (!existsSync('dist/index.html')) problems.push('The page is not built. Run `npm run build`.')
if (problems.length > 0) {
  console.error(`${problems.join('\n')}\nSee "Deploy" in README.md.`)
  process.exit(2)
}

process.env['GLYN_WEB'] ||= `0.0.0.0:${process.env['PORT'] ?? 3000}`
process.env['GLYN_WEB_STATIC'] ||= 'dist'
process.argv.splice(2, 0, 'start')
await import(new URL('bin/glyn-node.js', import.meta.resolve('glyn-node/package.json')).href)
