// A browser removes the segments `.` and `..` from a path, also if they are encoded. To address such an id, it puts the
// control character DEL before the dots, which no name may contain. This file also runs in browsers.

export const escapeDotSegments = (url: string): string =>
  url.replace(/^[^?]*/, path => path.replaceAll(/\/(\.\.?)(?=\/|$)/g, '/%7F$1'))

/** Only paths of the API have this escape. Those of static files and of the application's routes stay as they are. */
export const unescapeDotSegments = (url: string): string =>
  url.includes('/%7F.') && url.startsWith('/v1/')
    ? url.replace(/^[^?]*/, path => path.replaceAll(/\/%7F(\.\.?)(?=\/|$)/g, '/$1'))
    : url
