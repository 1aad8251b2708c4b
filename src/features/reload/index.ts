// Watches the code files of a running node, and reloads them during development.
export { readCodeOnDisk, watchCode } from './watch-code.ts'
