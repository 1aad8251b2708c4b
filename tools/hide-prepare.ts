// The `prepare` script builds a checkout or a git dependency. A packed package does not need it, and npm would warn
// every user about an install script. `prepack` therefore renames the script, and `postpack` restores the name.
import { readFileSync, writeFileSync } from 'node:fs'

const [shown, hidden] = ['"prepare":', '"//prepare":']
const isHiding = process.argv[2] === 'hide'
const text = readFileSync('package.json', 'utf8')
writeFileSync('package.json', isHiding ? text.replace(shown, hidden) : text.replace(hidden, shown))
