import { serveTasks } from '../../../src/index.ts'

serveTasks({ echo: (value: unknown, { shared }) => [value, shared] })
