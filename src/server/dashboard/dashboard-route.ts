// Serves the dashboard. The page contains no data: its script calls the other routes, with a token if required.
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import type { FastifyInstance } from 'fastify'
import { ownFileUrl } from '../../core/entry-points.ts'

const file = ownFileUrl('server/dashboard/dashboard.html')

/** `GET /`. */
export function addDashboardRoute(app: FastifyInstance): void {
  let page: Promise<{ readonly html: Buffer; readonly headers: Readonly<Record<string, string>> }> | null =
    null
  app.get('/', async (_request, reply) => {
    // Startup does not pay for the page. Strangers may ask for it, so it is hashed and encoded only once.
    page ??= readFile(file).then(html => ({ html, headers: headersOf(html.toString()) }))
    const { html, headers } = await page
    return reply.headers(headers).type('text/html; charset=utf-8').send(html)
  })
}

/** The content security policy allows only the page's own script and style, and forbids turning strings into markup. */
function headersOf(html: string): Readonly<Record<string, string>> {
  const policy = {
    'default-src': "'none'",
    'script-src': hashesOf(html, 'script'),
    'style-src': hashesOf(html, 'style'),
    'img-src': 'data:',
    'connect-src': "'self'",
    'base-uri': "'none'",
    'form-action': "'none'",
    'frame-ancestors': "'none'",
    'require-trusted-types-for': "'script'",
    'trusted-types': "'none'",
  }
  return {
    'content-security-policy': Object.entries(policy)
      .map(([directive, sources]) => `${directive} ${sources}`)
      .join('; '),
    'cache-control': 'no-cache',
    'referrer-policy': 'no-referrer',
    'x-content-type-options': 'nosniff',
  }
}

function hashesOf(html: string, tag: 'script' | 'style'): string {
  const texts = [...html.matchAll(new RegExp(`<${tag}[^>]*>(.*?)</${tag}>`, 'gs'))].map(
    ([, text = '']) => text,
  )
  return texts.map(text => `'sha256-${createHash('sha256').update(text).digest('base64')}'`).join(' ')
}
