// Returns a URL for a file in the folder of the signed-in user.
import { GetObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { defineRoute } from 'glyn-node'
import folder from '../aggregates/folder.ts'
import { bucket, prefixOf, s3, urlLifetimeSeconds } from '../bucket.ts'

/** The header's syntax reserves four characters that `encodeURIComponent` leaves alone. */
const encodeName = (name: string): string =>
  encodeURIComponent(name).replace(/['()*]/g, character => `%${character.charCodeAt(0).toString(16)}`)

export default defineRoute({
  method: 'GET',
  path: '/files/:id',
  access: 'users',
  async handle(_request, { params, user, loadAggregate }) {
    const { state } = await loadAggregate(folder, user.subject)
    const file = state.files.find(({ id }) => id === params['id'])
    if (file === undefined) return Response.json({ error: 'There is no such file.' }, { status: 404 })
    const get = new GetObjectCommand({
      Bucket: bucket,
      Key: prefixOf(user.subject) + file.id,
      // A browser saves the file, and never runs an uploaded page.
      ResponseContentType: 'application/octet-stream',
      ResponseContentDisposition: `attachment; filename*=UTF-8''${encodeName(file.name)}`,
    })
    const url = await getSignedUrl(s3, get, { expiresIn: urlLifetimeSeconds })
    return Response.json({ url }, { headers: { 'cache-control': 'no-store' } })
  },
})
