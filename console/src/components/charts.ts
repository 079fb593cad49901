import { Chart, LinearScale, LineElement, PointElement, Filler, Tooltip } from "chart.js";

Chart.register(LinearScale, LineElement, PointElement, Filler, Tooltip);
Chart.defaults.animation = false;
Chart.defaults.maintainAspectRatio = false;

export { Line, Scatter } from "react-chartjs-2";

/** Colors that are distinct on both light and dark backgrounds. */
export const PALETTE = [
  "#4c6ef5",
  "#fd7e14",
  "#12b886",
  "#fa5252",
  "#be4bdb",
  "#fcc419",
  "#22b8cf",
  "#f783ac",
  "#82c91e",
  "#a9714b",
];
export const GRAY = "#868e96";
