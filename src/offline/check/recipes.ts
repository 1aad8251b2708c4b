// The sections of the manual to which remedies refer. A test checks that each exists.

export const answerRecipe = 'docs/operate/check.md#call-answers-with-examples'
export const applyRecipe = 'docs/operate/check.md#states-in-between'
export const renameRecipe = 'docs/operate/check.md#renamed-and-lost-fields'
export const clientRecipes = 'docs/operate/check.md#keep-running-clients-working'
const processesPage = 'docs/build/process-migrations.md'
export const versionsPage = `${processesPage}#write-a-migration`
export const stateRecipe = `${processesPage}#add-or-rename-a-state-field`
export const timerRecipe = `${processesPage}#rename-a-timer`
export const correlateRecipe = `${processesPage}#replace-a-process-manager`
