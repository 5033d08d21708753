// What the recorder and the tests of its recordings both do in a page.
import type { JSHandle } from '@playwright/test'
import type { Keeper } from '../../src/index.ts'
import type { Page } from './fixtures.ts'

export const keeperOf = (page: Page): Promise<JSHandle<Keeper>> => page.evaluateHandle(() => window.keeper)

/** Hides the OPFS from the page's workers, so that files go into IndexedDB as in a private window. */
export const hideOpfs = (page: Page): Promise<void> =>
  page.evaluate(() => {
    window.Worker = class extends Worker {
      constructor(url: string | URL, options?: WorkerOptions) {
        const urlOf = (code: string) => URL.createObjectURL(new Blob([code], { type: 'text/javascript' }))
        const hide = urlOf('delete StorageManager.prototype.getDirectory')
        super(urlOf(`import '${hide}'; import '${url}'`), options)
      }
    }
  })

/** Adds a job with inputs of every kind. Returns `added`, or the code of the error. */
export const addEveryKind = (page: Page, lastInput: string): Promise<string> =>
  page.evaluate(async (last) => {
    const kinds = [null, { a: [1, '1'] }, new Map([[1, 2]]), new Float32Array([1.5]), new File(['x'], 'x.jpg')]
    try {
      const job = await window.keeper.queue('q').map('one', [...kinds, ...Array(50).keys(), last], { id: 'known' })
      await job.added
      return 'added'
    } catch (error) {
      return (error as { code: string }).code
    }
  }, lastInput)
