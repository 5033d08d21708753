import { serveTasks } from '../../../../src/tasks/worker/serve-tasks.ts'
import { file } from './handlers.ts'

serveTasks({ file })
