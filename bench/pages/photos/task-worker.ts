import { serveTasks } from '../../../src/index.ts'
import { convert } from './convert.ts'

serveTasks({ convert })
