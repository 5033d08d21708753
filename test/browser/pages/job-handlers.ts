import { serveTasks } from '../../../src/index.ts'

serveTasks({ describe: async (file: File) => ({ file, seen: `${file.webkitRelativePath} ${await file.text()}` }) })
