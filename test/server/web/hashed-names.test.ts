// Which names of static files count as hashed.
import { createHash } from 'node:crypto'
import t from 'tap'
import { hasHash } from '../../../src/server/web/hashed-names.ts'

const words = (text: string): string[] => text.trim().split(/\s+/)

t.test('the names of bundlers are hashed', async t => {
  const names =
    words(`assets/index-BxK3a9_f.js assets/a-b-C-d1E_fG.css assets/react-CHdo91hT.svg assets/index-DiwrgTda.css
    assets/index-BxK3a9_f.js.map static/js/main.3f2a1b9c.js assets/logo-5d5d9eef.png logo.6ce24c58023cc2f8fd88.svg
    _next/static/chunks/main-0c7a1b3e9f2d4a68.js`)
  t.same(
    names.filter(name => !hasHash(name)),
    [],
  )
})

t.test("people's names are not", async t => {
  const assets =
    words(`Inter-SemiBold.woff2 user-settings.js icon-iPhone15.png icon-iPhone15.js terms-v2-en-US.pdf
    text-v2-en-US.js logo-white-XL.png theme-white-XL.css photo-IMG_1234.jpg shot-iPadPro2.png shot-MacOSX10.png
    report-H1FY2026.pdf form-A4-v2-DE.pdf map-NewYork2.svg prices-1feb2026.pdf terms-20260101a.pdf`)
  const others =
    words(`prices-31dec2026.pdf report-20260101.pdf app.20260101.js photo-IMG_1234.jpg order-3f2a1b9c.pdf
    avatars/550e8400-e29b-41d4-a716-44665544a0b0.png index-BxK3a9_f.js`)
  t.same([...assets.map(name => `assets/${name}`), ...others].filter(hasHash), [])
})

t.test("few of Vite's hashes are doubted", async t => {
  const hashes = Array.from({ length: 2000 }, (_, n) =>
    createHash('sha256').update(`${n}`).digest('base64url').slice(0, 8),
  )
  const share = (ending: string) =>
    hashes.filter(hash => hasHash(`assets/a-${hash}.${ending}`)).length / hashes.length
  t.ok(share('js') > 0.94, `scripts: ${share('js')}`)
  t.ok(share('png') > 0.75, `pictures: ${share('png')}`)
})
