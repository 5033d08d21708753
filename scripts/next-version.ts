// Builds today's package with `VERSION` raised by one, and prints the path of its `lib` folder.
import { nextVersionLib } from '../test/fixtures/next-version.ts'

console.log(await nextVersionLib())
