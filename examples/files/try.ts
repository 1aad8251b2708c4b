// Signs in under `dev`, uploads a file and downloads it again, with the same calls as a page.
import { createClient } from 'glyn-node/client'

async function ok(request: Promise<Response>): Promise<Response> {
  const response = await request
  if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`)
  return response
}
const json = async (request: Promise<Response>) =>
  (await (await ok(request)).json()) as Record<'jwt' | 'id' | 'url', string>

const signIn = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"subject":"ann"}' }
const { jwt } = await json(fetch('http://127.0.0.1:8080/v1/dev/sign-in', signIn))
const glyn = createClient({ url: 'http://127.0.0.1:3000', jwt: async () => jwt })
const file = new File(['Hello'], 'note.txt')

const body = JSON.stringify({ name: file.name, bytes: file.size })
const upload = await json(glyn.fetch('/files', { method: 'POST', body }))
await ok(fetch(upload.url, { method: 'PUT', body: file }))

const download = await json(glyn.fetch(`/files/${upload.id}`))
console.log(await (await ok(fetch(download.url))).text())
