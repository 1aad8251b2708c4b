// Kubernetes keeps the files of a ConfigMap in a folder such as `..2027_01_02_10_00_00.123`, which each update replaces. The link
// `..data` leads to that folder, and each visible name is a link to `..data/<name>`.
import { existsSync } from 'node:fs'

const versionFolder = /(?<=[\\/])\.\.[^\\/]+([\\/])/g

/** Turns a real path into the one under which the file is mounted, which outlasts updates. Other paths stay as they are. */
export const mountedPath = (realPath: string): string =>
  realPath.replace(versionFolder, (folder, _separator, offset: number) =>
    existsSync(`${realPath.slice(0, offset)}..data`) ? '' : folder,
  )

/** Returns the path of the same file in the current version of its volume. */
export const inCurrentVersion = (realPath: string): string => realPath.replace(versionFolder, '..data$1')
