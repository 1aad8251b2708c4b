// Records a file, and returns a URL that accepts exactly its number of bytes.
import { randomUUID } from 'node:crypto'
import { PutObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { defineRoute, isGlynError } from 'glyn-node'
import folder, { upload } from '../aggregates/folder.ts'
import { bucket, prefixOf, s3, urlLifetimeSeconds } from '../bucket.ts'

export default defineRoute({
  method: 'POST',
  path: '/files',
  access: 'users',
  async handle(request, { user, execute }) {
    const parsed = upload.safeParse(await request.json().catch(() => null))
    if (!parsed.success)
      return Response.json({ error: 'Send a name, and up to 10 MB as bytes.' }, { status: 400 })
    const id = randomUUID()
    // The event comes first: it fails for a forgotten person, and it lets an erasure find this folder.
    try {
      const outcome = await execute(folder, user.subject, {
        type: 'GrantUpload',
        data: { id, ...parsed.data },
      })
      if (outcome.type === 'rejected') return Response.json({ error: outcome.message }, { status: 422 })
    } catch (error) {
      if (!isGlynError(error) || error.code !== 'SUBJECT_FORGOTTEN') throw error
      return Response.json({ error: 'This account was erased.' }, { status: 410 })
    }
    const put = new PutObjectCommand({
      Bucket: bucket,
      Key: prefixOf(user.subject) + id,
      ContentLength: parsed.data.bytes,
    })
    return Response.json({ id, url: await getSignedUrl(s3, put, { expiresIn: urlLifetimeSeconds }) })
  },
})
