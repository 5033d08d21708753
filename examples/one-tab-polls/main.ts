// However many tabs are open, exactly one of them asks the API. All of them show the answer.
import { Keeper } from 'tabkeeper'
import { offerReload } from '../common/reload.ts'

interface Answer {
  visitors: number
  time: string
}
const show = (id: string, text: string) => {
  document.getElementById(id)!.textContent = text
}
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

function report(problem: { message: string }) {
  show('status', problem.message)
  offerReload(problem)
}

const keeper = await Keeper.open({ ensemble: 'one-tab-polls', onNotice: report }).catch((error) => {
  report(error)
  throw error
})
show('status', 'Another tab asks the API.')
const answer = keeper.cell<Answer>('answer')

// When this tab closes, another one takes over.
const polling = keeper.election('poll').lead(
  async ({ signal }) => {
    while (!signal.aborted) {
      show('status', 'This tab asks the API.')
      try {
        const response = await fetch('/api/visitors', { signal })
        await answer.set({ ...(await response.json()), time: new Date().toLocaleTimeString() })
      } catch (error) {
        show('status', `This tab asks the API, without success: ${error}`)
      }
      await pause(2000)
    }
    show('status', 'Another tab asks the API.')
  },
  { rejoin: true },
)
polling.catch((error) => show('status', String(error)))

for await (const now of answer.watch()) {
  show('visitors', now?.value.visitors.toLocaleString() ?? '…')
  show('time', now?.value.time ?? '…')
}
