// A re-export for the command line, which may not import the store directly.
export { makeDirectory } from '../store/make-directory.ts'
