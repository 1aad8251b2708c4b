// Load this file with `node --import` in a child process of a test that imports `src`. Outside the system suite, it does nothing.
import { isMainThread } from 'node:worker_threads'
import { useQuickSource } from './quick-source.ts'

if (isMainThread && process.env['SUITE_UNDER_TEST'] === 'system') useQuickSource({ hasBuiltThreads: true })
