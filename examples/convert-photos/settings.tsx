// Lets the user choose the size and the quality of the next photos.
import type { Settings } from './album.ts'

export function SettingsFields({ settings, set }: { settings: Settings; set: (settings: Settings) => void }) {
  return (
    <div className="fields">
      <label>
        Size
        <select
          value={settings.side ?? ''}
          onChange={({ target }) => set({ ...settings, side: Number(target.value) || null })}
        >
          <option value="">Original</option>
          <option value="3840">Up to 3840 px</option>
          <option value="2048">Up to 2048 px</option>
          <option value="1280">Up to 1280 px</option>
        </select>
      </label>
      <label>
        Quality
        <select value={settings.quality} onChange={({ target }) => set({ ...settings, quality: Number(target.value) })}>
          <option value="90">High</option>
          <option value="75">Normal</option>
          <option value="50">Low</option>
        </select>
      </label>
      <p className="hint">
        These apply to the photos that you add next. To convert the same photos again, clear the album. Another photo
        with the same name and folder replaces the earlier one.
      </p>
    </div>
  )
}
