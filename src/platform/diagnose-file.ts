// A re-export for the command line, which may not import the store.
export { toMachineError } from '../store/diagnose-file.ts'
