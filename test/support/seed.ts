// The seed of all randomized tests. It is fixed, so that a run can be repeated. `SEED=7` selects another one.
export const seed = Number(process.env['SEED'] ?? 1)
