// Next.js renders on the server with its own copy of React. It does not bundle a package that is listed in
// `serverExternalPackages`, as ours must be, so the hooks get the application's copy there, whose hooks all throw.
import * as React from 'react'

/** React has no public way to ask whether it is rendering. `H` is its dispatcher, which is null until it renders. */
const internals: { readonly H?: unknown } | undefined = Reflect.get(
  React,
  '__CLIENT_INTERNALS_DO_NOT_USE_OR_WARN_USERS_THEY_CANNOT_UPGRADE',
)

/** If true, a hook returns its state for server rendering without calling React. In a page, a second React stays an error. */
export const isRenderedByOtherReact = (): boolean => !('window' in globalThis) && internals?.H === null
