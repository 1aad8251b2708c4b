// The sections of the manual to which remedies refer. A test checks that each exists.

export const answerRecipe = 'docs/check.md#call-answers-with-examples'
export const applyRecipe = 'docs/check.md#states-in-between'
export const clientRecipes = 'docs/check.md#keep-running-clients-working'
