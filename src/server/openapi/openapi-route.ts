// Serves the OpenAPI document: https://spec.openapis.org/oas/v3.1.1.html
import type { FastifyInstance } from 'fastify'
import type { ServerContext } from '../server-context.ts'

/** `GET /openapi.json`. To be called before other routes are added: it describes them all. */
export function addOpenApiRoute(app: FastifyInstance, context: ServerContext): void {
  const routes: string[] = []
  app.addHook('onRoute', ({ method, url }) => {
    // Fastify adds HEAD to each GET.
    for (const each of [method].flat()) if (each !== 'HEAD') routes.push(`${each} ${url}`)
  })

  app.get('/openapi.json', async () => {
    // The schemas are loaded with the first call.
    const { createDocument } = await import('./openapi-document.ts')
    // The document is not cached, because `glyn-node dev` reloads code.
    return createDocument(routes, context.attached()?.definitions())
  })
}
