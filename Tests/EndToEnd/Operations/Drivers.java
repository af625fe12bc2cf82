import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;

/** Alternates between two connections often enough that pgjdbc prepares the statement on the server. */
public class Drivers {
  public static void main(String[] arguments) throws SQLException {
    try (Connection first = DriverManager.getConnection(arguments[0]);
        Connection second = DriverManager.getConnection(arguments[0])) {
      second.setAutoCommit(false);
      int sum = 0;
      for (int i = 0; i < 40; i++) {
        Connection connection = i % 2 == 0 ? first : second;
        try (PreparedStatement statement = connection.prepareStatement("SELECT ?::int + 1")) {
          statement.setInt(1, i);
          try (ResultSet rows = statement.executeQuery()) {
            rows.next();
            sum += rows.getInt(1);
          }
        }
        if (i % 4 == 3) {
          second.commit();
        }
      }
      System.out.println(sum);
    }
  }
}
