import { serveTasks } from '../../../src/index.ts'
import { HANDLERS } from './convert.ts'

serveTasks(HANDLERS)
