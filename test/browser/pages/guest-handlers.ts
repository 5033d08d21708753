import { serveTasks } from '../../../src/index.ts'

serveTasks({
  scale: (n: number, { shared }) => n * (shared as { readonly factor: number }).factor,
  twice: (file: Blob) => new Blob([file, file], { type: file.type }),
})
