import { serveTasks } from '../../../../src/tasks/worker/serve-tasks.ts'
import { file, short } from './handlers.ts'

serveTasks({ file, short })
