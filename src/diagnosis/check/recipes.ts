// The sections of the manual to which remedies refer. A test checks that each exists.

export const answerRecipe = 'docs/check.md#call-answers-with-examples'
export const applyRecipe = 'docs/check.md#states-in-between'
export const clientRecipes = 'docs/check.md#keep-running-clients-working'
export const versionsPage = 'docs/process-versions.md'
export const stateRecipe = `${versionsPage}#add-or-rename-a-state-field`
export const timerRecipe = `${versionsPage}#rename-a-timer`
export const correlateRecipe = `${versionsPage}#change-correlate`
